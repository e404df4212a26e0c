import Invariant
import Quorums
/-! The page's axioms are true of numbers, lists and majorities. Only `Drift` comes from the cluster. -/
namespace Quorate

theorem config_is_prefix : ∀ l, config l <:+ l
  | [] => List.suffix_rfl
  | ⟨_, _, some _⟩ :: _ => List.suffix_rfl
  | ⟨_, _, none⟩ :: l => (config_is_prefix l).trans (List.suffix_cons _ l)

theorem config_twice : ∀ l, config (config l) = config l
  | [] => rfl
  | ⟨_, _, some _⟩ :: _ => rfl
  | ⟨_, _, none⟩ :: l => config_twice l

theorem config_is_longest {p : Log} (ends : config p = p) : ∀ {l}, p <:+ l → p <:+ config l
  | [], before => before
  | ⟨_, _, some _⟩ :: _, before => before
  | ⟨_, _, none⟩ :: l, before => by
    rcases List.suffix_cons_iff.mp before with same | before
    · rw [← same, ends]
      exact List.suffix_rfl
    · exact config_is_longest (l := l) ends before

theorem previous_is_before : ∀ p : Log, p ≠ [] → previous p ⊏ p
  | [], entries => absurd rfl entries
  | e :: l, _ => by
    refine ⟨(config_is_prefix l).trans (List.suffix_cons e l), fun same : config l = e :: l => ?_⟩
    have := (config_is_prefix l).length_le
    simp [same] at this
    omega

theorem previous_is_longest {q : Log} (ends : config q = q) : ∀ {p}, q ⊏ p → q ⊑ previous p
  | [], before => before.1
  | _ :: l, before => config_is_longest (l := l) ends ((List.suffix_cons_iff.mp before.1).resolve_left before.2)

theorem axioms (C : Cluster) : Axioms C where
  Terms :=
    ⟨fun t => ⟨.refl, t.zero_le⟩, fun _ _ _ ⟨a, b⟩ => Nat.le_trans a b, fun _ _ ⟨a, b⟩ => Nat.le_antisymm a b, Nat.le_total⟩
  Logs := by
    refine ⟨fun _ => ⟨List.suffix_rfl, List.nil_suffix, rfl⟩, ?_, ?_, ?_⟩
    · exact fun _ _ _ ⟨a, b⟩ => List.IsSuffix.trans a b
    · exact fun _ _ ⟨a, b⟩ => List.IsSuffix.eq_of_length_le a (List.IsSuffix.length_le b)
    · exact fun _ _ _ ⟨a, b⟩ => List.suffix_or_suffix_of_suffix a b
  Lengths := by
    refine ⟨fun p q => Nat.le_total (length p) (length q), fun _ _ _ ⟨a, b⟩ => Nat.le_trans a b, ?_⟩
    exact fun _ _ before => ⟨List.IsSuffix.length_le before, List.IsSuffix.eq_of_length_le before⟩
  Replacement _ _ := List.suffix_iff_eq_append.mp
  Configurations := by
    refine ⟨rfl, fun l => ⟨config_is_prefix l, config_twice l⟩, ?_, ?_, ?_⟩
    · exact fun _ _ ⟨ends, before⟩ => config_is_longest ends before
    · exact fun p ⟨_, entries⟩ => ⟨previous_is_before p entries, config_twice _⟩
    · exact fun _ _ ⟨_, ends, before⟩ => previous_is_longest ends before
  Majorities := by
    refine ⟨fun _ => quorums_meet _ _ (.keep _), ?_, ?_⟩
    · exact fun _ _ meet Q R q r => let ⟨n, inR, inQ⟩ := meet R Q r q; ⟨n, inQ, inR⟩
    · exact fun _ _ Q R ⟨meet, q, r⟩ => Classical.epsilon_spec (meet Q R q r)
  Times := ⟨fun _ _ _ ⟨a, b⟩ => Nat.le_trans a b, fun _ _ ⟨a, b⟩ => Nat.le_antisymm a b, fun _ => .refl⟩
  Drift := ⟨fun i j c n => C.drift c n i j, fun i j n => C.steady n i j⟩
