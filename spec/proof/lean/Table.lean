import Statements
/-!
Evaluates `isQuorum` for all voters, outgoing voters and sets among seven servers: 2,097,152 answers.
`spec/tests/quorum_table.rs` does the same with `Configuration::is_quorum`, and must get the number below.
-/
namespace Quorate

def checksum (servers : Nat) : Nat := Id.run do
  let sets := (List.range (2 ^ servers)).map fun bits => (List.range servers).filter bits.testBit
  let mut sum := 0
  for voters in sets do
    for outgoing in sets do
      for set in sets do
        sum := (3 * sum + (Configuration.isQuorum ⟨voters, outgoing⟩ set.contains).toNat) % 2305843009213693951
  return sum

#guard checksum 7 = 770699085732197742
