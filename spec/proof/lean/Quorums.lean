import Statements
/-! Quorum intersection, for any number of servers. -/
namespace Quorate

/-- Two sets without a common server have together at most as many voters as there are. -/
theorem disjoint_count {Q R : Quorum} (disjoint : ∀ n, Q n → ¬R n) :
    ∀ half : List Server, half.countP Q + half.countP R ≤ half.length
  | [] => Nat.le_refl 0
  | n :: rest => by
    have := disjoint_count disjoint rest
    have := disjoint n
    grind

theorem majorities_intersect {half Q R} (q : isMajority half Q) (r : isMajority half R) : ∃ n, Q n ∧ R n := by
  apply Classical.byContradiction
  intro none
  have := disjoint_count (fun n inQ inR => none ⟨n, inQ, inR⟩) half
  simp only [isMajority, decide_eq_true_eq] at q r
  omega

theorem quorums_meet (a b) (change : Change a b) : Meet a b := by
  intro Q R q r
  simp only [Configuration.isQuorum, Bool.and_eq_true, Bool.or_eq_true, List.isEmpty_iff] at q r
  cases change with
  | keep | leave => exact majorities_intersect q.1 r.1
  | enter old new =>
    rcases r.2 with nobody | majority
    · subst nobody
      simp [isMajority] at q
    · exact majorities_intersect q.1 majority

theorem members_config (C : Cluster) : ∀ l, C.members (config l) = C.members l
  | [] => rfl
  | ⟨_, _, some _⟩ :: _ => rfl
  | ⟨_, _, none⟩ :: l => members_config C l

theorem changes_are_allowed (C : Cluster) (l t command c) (change : Change (C.members l) c) :
    C.meet (config l) (⟨t, command, some c⟩ :: l) :=
  quorums_meet _ _ (members_config C l ▸ change)

theorem apart {bound : Nat} : ¬∃ n, decide (n < bound) ∧ decide (bound ≤ n) := by simp

theorem two_at_once_fail : ¬Meet ⟨[0, 1, 2], []⟩ ⟨[0, 1, 2, 3, 4], []⟩ ∧ ¬Meet ⟨[0, 1, 2], []⟩ ⟨[0, 1, 3], []⟩ :=
  ⟨fun meet => apart (meet (· < 2) (2 ≤ ·) rfl rfl),
   fun meet => let ⟨_, even, odd⟩ := meet (· % 2 == 0) (· % 2 != 0) rfl rfl; by grind⟩

theorem three_of_six_fail :
    ¬∀ Q R : Quorum, (List.range 6).countP Q ≥ 3 → (List.range 6).countP R ≥ 3 → ∃ n, Q n ∧ R n :=
  fun meet => apart (meet (· < 3) (3 ≤ ·) (by decide) (by decide))
