import Induction
import Axioms
import Run
/-! Puts the proofs together, and prints what they prove and from which axioms. -/

theorem everything : Quorate.Everything where
  theorems C := Quorate.theorems C (Quorate.axioms C)
  quorums_meet := Quorate.quorums_meet
  changes_are_allowed := Quorate.changes_are_allowed
  two_at_once_fail := Quorate.two_at_once_fail
  three_of_six_fail := Quorate.three_of_six_fail
  a_run := Quorate.a_run

#check everything
#print axioms everything
