//! Each kind of edit is found where it applies, and nowhere else.

use crate::finder::edits_of;

fn described(text: &str) -> Vec<String> {
    edits_of(text).expect("the text is Rust").into_iter().map(|edit| edit.description).collect()
}

#[test]
fn assignments_and_calls_are_deleted_unless_their_value_is_used() {
    let found = described("fn f() -> T { a = 1; b += 1; c()?; let d = e(); g() }");
    assert_eq!(found, ["delete `a = 1`", "delete `b += 1`", "delete `c()?`"]);
}

#[test]
fn arms_and_returned_calls_are_deleted_only_in_a_function_without_a_result() {
    let body = "{ match x { A => a(), B => return b() } }";
    assert_eq!(described(&format!("fn f() {body}")), ["delete `a()`", "delete `b()`"]);
    assert!(described(&format!("fn f() -> T {body}")).is_empty());
}

#[test]
fn each_operand_of_a_chain_is_dropped_once() {
    let found = described("trait R { fn f() -> bool { a && b || c || d } }");
    assert_eq!(found, ["drop `a && b`", "drop `a`", "drop `b`", "drop `c`", "drop `d`"]);
}

#[test]
fn every_form_of_condition_is_forced_both_ways() {
    for body in ["if c {}", "while c {}", "match x { _ if c => 1 }", "c.then(g)", "x.any(|_| c)"] {
        let found = described(&format!("fn f() -> T {{ {body} }}"));
        assert_eq!(found, ["force `c` to true", "force `c` to false"], "{body}");
    }
}

#[test]
fn a_pattern_is_neither_dropped_nor_forced_to_match() {
    let found = described("fn f() { if let A(a) = b && c {} }");
    assert_eq!(found, ["force `let A(a) = b && c` to false", "drop `c`"]);
}

#[test]
fn a_boundary_moves_but_the_brackets_of_a_type_stay() {
    for (written, moved) in [("<", "<="), ("<=", "<"), (">", ">="), (">=", ">")] {
        let found = described(&format!("fn f() -> Option<bool> {{ Some(a {written} b) }}"));
        assert_eq!(found, [format!("use {moved} in `a {written} b`")]);
    }
}

#[test]
fn min_and_max_are_swapped_for_pairs_and_for_iterators() {
    let found = described("impl S { fn f() -> T { a.min().max(b) } }");
    assert_eq!(found, ["use min in `a.min().max(b)`", "use max in `a.min()`"]);
}

#[test]
fn positions_count_bytes_and_not_characters() {
    let text = "/* §4 → */ fn f() -> bool { left < right }";
    let edit = edits_of(text).expect("the text is Rust").remove(0);
    let operands: Vec<_> = edit.operands.into_iter().map(|range| &text[range]).collect();
    assert_eq!(operands, ["left", "right"]);
}
