//! Compares the `unpack` of scripts with Lua's own, wherever Lua's own is safe.

use mlua::{Lua, LuaString};

use super::lua::Interpreter;
use super::{ScriptEngine, ScriptInput};
use crate::resp::RespVersion;

/// Describes the results of a call, or its error.
const DESCRIBE: &str = "local function describe(is_ok, ...)
        local count, first = select('#', ...), ...
        local last = count > 0 and select(count, ...)
        return table.concat({tostring(is_ok), count, tostring(first), tostring(last)}, ' ')
    end
    local function filled(count) local list = {} for i = 1, count do list[i] = i end return list end
    local short = {1, 2, 3, [0] = 0, [-1] = -1, [2e9] = 7, [2^31 - 1] = 8, [-2^31] = 9}";

/// What a script and plain Lua make of these statements.
fn ours_and_luas(statements: &str) -> [String; 2] {
    let source = format!("{DESCRIBE}\nreturn describe(pcall(function() {statements} end))");

    let script = ScriptInput {
        digest: "",
        source: serde_bytes::Bytes::new(source.as_bytes()),
        inputs: Some((Vec::new(), Vec::new())),
        protocol: RespVersion::Resp2,
    };
    let mut interpreter = Interpreter::new().expect("the prelude runs");
    let reply = interpreter.run(&script, &mut |_, _| panic!("the script makes no call"));
    let reply = String::from_utf8(reply.expect("the script ends")).expect("the reply is text");
    let ours = reply.lines().nth(1).expect("the reply is a string");

    let lua = Lua::new();
    let luas: LuaString = lua.load(&source).set_name("@user_script").eval().expect("it ends");
    [ours.to_owned(), luas.to_string_lossy()]
}

/// No tail call, so that an error keeps its position.
fn call(expression: &str) -> String {
    format!("return select(1, {expression})")
}

#[track_caller]
fn assert_same(statements: &str) {
    let [ours, luas] = ours_and_luas(statements);
    assert_eq!(ours, luas, "{statements}");
}

#[test]
fn each_harmless_call_keeps_its_answer_and_each_error_its_words() {
    let mut arguments = vec!["nil", "0", "2", "-1", "2.9", "-0.9", "'2'", "' 0x2 '", "9000", "'x'"];
    arguments.extend(["false", "{}"]);
    if cfg!(target_arch = "x86_64") {
        arguments.extend(["2^32 + 2", "-2^32 + 1", "2^53 + 2", "2^63", "2^63 + 2^11", "-2^63"]);
        arguments.extend(["1/0", "-1/0", "0/0"]);
    }

    for list in ["short", "5", "nil"] {
        assert_same(&call(&format!("unpack({list})")));
        for first in &arguments {
            assert_same(&call(&format!("unpack({list}, {first})")));
            for last in &arguments {
                assert_same(&call(&format!("unpack({list}, {first}, {last})")));
            }
        }
    }
}

#[test]
fn a_short_range_may_lie_anywhere() {
    for range in ["2e9, 2e9", "2^31 - 3, 2^31 - 1", "-2^31, -2^31 + 2", "2^31 - 1, -2^31"] {
        assert_same(&call(&format!("unpack(short, {range})")));
    }
    assert_eq!(ours_and_luas("return unpack(short, 2e9, 2e9)")[0], "true 1 7 7");
}

#[test]
fn the_longest_range_is_as_long_as_in_lua() {
    for count in 7_995..=8_001 {
        for rest in ["", ", 1", ", 2", ", nil, nil", &format!(", 1, {count}"), ", 1, nil, 0"] {
            // `select` and `pcall` could not take so many arguments.
            assert_same(&format!("return #{{unpack(filled({count}){rest})}}"));
        }
    }
}

#[test]
fn an_error_names_the_function_as_the_script_has_called_it() {
    for statements in [
        "unpack()",
        "local other = unpack other(5)",
        "local object = {split = unpack} object.split(5)",
        "local object = {split = unpack} object:split('x')",
        "return pcall(unpack, 5)",
        "return pcall(unpack, short, 1, 9000)",
    ] {
        assert_same(statements);
    }
}

#[test]
fn after_a_tail_call_an_error_loses_its_position_and_an_alias() {
    for statements in ["return unpack(5)", "return unpack(short, 1, 9000)"] {
        let [ours, luas] = ours_and_luas(statements);
        assert_eq!(ours, luas.replace("user_script:8: ", ""));
    }

    let [ours, luas] = ours_and_luas("local other = unpack return other(5)");
    assert_eq!(ours, luas.replace("user_script:8: ", "").replace("'other'", "'unpack'"));
}
