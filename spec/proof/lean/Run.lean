import Invariant
import Quorums
/-! One run of three servers, step by step. -/
namespace Quorate

/-- A lease lasts 2 instants, and a promise 3. -/
def three : Cluster where
  founders := ⟨[0, 1, 2], []⟩
  polling := True
  expiry _ i := i + 2
  release _ j := j + 3
  drift _ _ _ _ earlier := Nat.add_le_add earlier (by decide)
  steady _ _ _ earlier := Nat.add_le_add_right earlier 3

/-- The servers 0 and 1. -/
abbrev two : Quorum := fun n => n == 0 || n == 1
/-- The servers 1 and 2. -/
abbrev others : Quorum := fun n => n == 1 || n == 2
abbrev oneEntry : Log := [⟨1, 0, none⟩]
abbrev joint : Log := ⟨1, 0, some ⟨[2, 3, 4], [0, 1, 2]⟩⟩ :: oneEntry

/-- Proves a condition by looking at the present state. -/
macro "evaluate" : tactic => `(tactic| first
  | rfl
  | simp [State.blank, three, update, member, next, whole, idle, hears, leads, zero, empty, last, length,
      config, replace, IsPrefix, List.suffix_cons_iff, or_imp, forall_and] <;> grind)

theorem Reachable.continue {C s s'} {goal : Prop} (run : Reachable C s) (step : Step C s s')
    (rest : Reachable C s' → goal) : goal := rest (run.step step)

/-- Extends `run` by a step, and proves the step's conditions. -/
macro "take " run:ident step:term : tactic => `(tactic| (
  apply Reachable.continue $run
  · apply $step <;> evaluate
  intro $run:ident
  dsimp only at $run:ident))

theorem a_run : ∃ C s p, C.founders = ⟨[0, 1, 2], []⟩ ∧ Reachable C s ∧ s.won 0 1 ∧ s.committed p ∧ p ≠ empty
    ∧ s.leased 0 ∧ s.known 0 p ∧ s.created (⟨1, 0, some ⟨[2, 3, 4], [0, 1, 2]⟩⟩ :: p)
    ∧ (∃ i l, s.polled 2 1 i l) ∧ C.polling ∧ defended C s 1 ∧ ¬s.told 1
    ∧ ∃ s', Reachable C s' ∧ s'.won 0 1 ∧ s'.leased 0 ∧ s'.committed p ∧ s'.won 1 2 ∧ s'.start 2 = p := by
  have run : Reachable three { State.blank with created := (· = []) } :=
    .start ⟨by evaluate, by evaluate, by evaluate⟩
  dsimp only [State.blank] at run
  -- Server 0 gets the pre-vote and the vote of server 1.
  take run Step.tick 3
  take run Step.poll [] 0
  take run Step.pre_vote 0 0 3 [] 0
  take run Step.pre_vote 0 0 3 [] 1
  take run Step.tally 0 0 3 [] two
  take run Step.campaign 0 1
  take run Step.vote 0 1 [] 1
  take run Step.elect 0 1 [] oneEntry two
  -- Both write its first entry, and it commits the entry.
  take run Step.accept 1 oneEntry oneEntry [] [] 0 oneEntry oneEntry
  take run Step.accept 1 oneEntry oneEntry [] [] 1 oneEntry oneEntry
  take run Step.commit oneEntry 1 oneEntry two
  -- An answer at instant 3 gives it a lease, and it serves a read at instant 4.
  take run Step.hear 1 3 3 1 3
  take run Step.tick 4
  take run Step.read 0 oneEntry 1 oneEntry
  take run Step.answer_by_lease 0 oneEntry 3 two
  replace run := run.step (.configure oneEntry 1 joint oneEntry (by evaluate) (by evaluate) rfl rfl
    (changes_are_allowed three oneEntry 1 0 _ (.enter _ _)))
  -- Server 2 returns, learns the term, and polls.
  replace run := run.step (.raise_term 2 1 0 (by evaluate) rfl ⟨0, by evaluate⟩)
  take run Step.poll [] 2
  refine ⟨three, _, oneEntry, rfl, run, ?_, ?_, ?_, ?_, ?_, ?_, ⟨4, [], ?_⟩, trivial, ?defended, ?_, ?later⟩
  case defended =>
    intro c i l polled
    have ⟨began, log⟩ : i = 4 ∧ l = [] := by revert polled; evaluate
    subst began log
    exact ⟨[], two, quorums_meet _ _ (.keep _), rfl, by evaluate⟩
  case later =>
    -- The leader falls silent. Server 1 waits for the end of its promise, and server 2 elects it.
    take run Step.tick 6
    take run Step.poll oneEntry 1
    take run Step.pre_vote 1 1 6 oneEntry 1
    take run Step.pre_vote 1 1 6 oneEntry 2
    take run Step.tally 1 1 6 oneEntry others
    take run Step.campaign 1 2
    take run Step.vote 1 2 oneEntry 2
    take run Step.elect 1 2 oneEntry (⟨2, 0, none⟩ :: oneEntry) others
    refine ⟨_, run, ?_, ?_, ?_, ?_, ?_⟩ <;> evaluate
  all_goals evaluate
