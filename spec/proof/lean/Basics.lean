import Statements
/-! What the generated proofs need: two functions that only they use, two inductions, and some logic. -/
namespace Quorate

/-- The configuration before the one with which this log ends. -/
def previous (l : Log) : Log := config l.tail
/-- A server of both sets, if there is one. -/
noncomputable def common (Q R : Quorum) : Server := Classical.epsilon fun n => Q n ∧ R n

theorem induction_on_Term (P : Term → Prop) (step : ∀ t, (∀ u, u ≺ t → P u) → P t) (t : Term) : P t :=
  step t fun u _ => induction_on_Term P step u
termination_by t
decreasing_by exact Nat.lt_of_le_of_ne ‹u ≺ t›.1 ‹u ≺ t›.2

theorem shorter {p l : Log} (h : p ⊏ l) : p.length < l.length :=
  Nat.lt_of_not_le fun longer => h.2 (List.IsSuffix.eq_of_length_le h.1 longer)

theorem induction_on_Log (P : Log → Prop)
    (step : ∀ p, (∀ q, last q ≺ last p ∨ last q = last p ∧ q ⊏ p → P q) → P p) (p : Log) : P p :=
  step p fun q _smaller => induction_on_Log P step q
termination_by (last p, p.length)
decreasing_by
  rcases _smaller with earlier | ⟨same, before⟩
  · exact .left _ _ (Nat.lt_of_le_of_ne earlier.1 earlier.2)
  · exact same ▸ .right _ (shorter before)

theorem of_not_not {a : Prop} (h : ¬¬a) : a := Classical.byContradiction h
theorem of_not_or {a b : Prop} (h : ¬(a ∨ b)) : ¬a ∧ ¬b := not_or.mp h
theorem of_not_imp {a b : Prop} (h : ¬(a → b)) : a ∧ ¬b := Classical.not_imp.mp h

theorem if_cases {α : Type} (c : Prop) [Decidable c] (a b : α) :
    (c → ite c a b = a) ∧ (¬c → ite c a b = b) := ⟨fun h => if_pos h, fun h => if_neg h⟩

theorem example_of {α : Type} [Inhabited α] (P : α → Prop) : ∃ w, (∃ x, P x) → P w :=
  ⟨Classical.epsilon P, Classical.epsilon_spec⟩

theorem counterexample_of {α : Type} [Inhabited α] (P : α → Prop) : ∃ w, P w → ∀ x, P x :=
  (example_of fun x => ¬P x).imp fun _ fits holds x => of_not_not fun fails => fits ⟨x, fails⟩ holds

theorem for_each {α β : Type} {P : α → β → Prop} (h : ∀ a, ∃ b, P a b) : ∃ f : α → β, ∀ a, P a (f a) :=
  Classical.axiomOfChoice h
