//! Bad input to Lua's functions, in a real process for scripts. `docs/internals/dependencies.md` names the faults of
//! Lua behind these tests.

use crate::client::Client;
use crate::cluster::Cluster;

const ENDS: [&str; 7] =
    ["-2147483649", "-2147483648", "-2147483647", "0", "2147483646", "2147483647", "2147483648"];

/// Each function that takes a position or a count, with `I` and `J` for those.
const CALLS: &[&str] = &[
    "unpack(list, I)",
    "unpack(list, I, J)",
    "unpack(sparse, I)",
    "select(I, 1, 2)",
    "error('x', I)",
    "tonumber('10', I)",
    "next(list, I)",
    "ipairs(list)(list, I)",
    "rawget(list, I)",
    "rawset(list, I, 1)",
    "list[I]",
    "collectgarbage('step', I)",
    "collectgarbage('setpause', collectgarbage('setpause', I))",
    "collectgarbage('setstepmul', collectgarbage('setstepmul', I))",
    "string.byte('abc', I, J)",
    "string.char(I)",
    "string.find('abc', 'b', I)",
    "string.find('abc', 'b.', I)",
    "string.match('abc', 'b', I)",
    "string.gsub('abc', 'b', 'x', I)",
    "string.sub('abc', I, J)",
    "string.format('%c %d %x %.99f', I, I, I, I)",
    "table.concat(list, ',', I, J)",
    "table.remove(list, I)",
    "table.setn(list, I)",
    "math.ldexp(1, I)",
    "math.random(I)",
    "math.random(I, J)",
    "math.randomseed(I)",
    "redis.setresp(I)",
    "redis.set_repl(I)",
    "cjson.encode({[I] = 1})",
];

/// These may take a step for each number up to `I`.
const LONG_CALLS: &[&str] = &["table.insert(list, I, 1)", "string.rep(('x'):rep(1000), I)"];

/// Lua finds the length of a table by doubling and halving, so few keys make `sparse` very long. The other keys
/// only make room, because a table that grows gets an array, and then another length.
const TABLES: &str = "local list, sparse = {1, 2, 3}, {}
    for key = 1, 130 do sparse[key .. ''] = 0 end
    for bit = 0, 29 do sparse[2^bit], sparse[2^30 - 2^bit] = 1, 1 end
    assert(#sparse == 2^30 - 1)";

#[test]
fn no_end_of_the_32_bit_range_crashes_the_interpreter() {
    let cluster = Cluster::found("ranges", &[1]);
    let mut client = Client::new(cluster.port(1));

    for call in CALLS.iter().chain(LONG_CALLS) {
        let seconds = if call.contains('J') { &ENDS[..] } else { &ENDS[..1] };
        for first in ENDS {
            for second in seconds {
                let filled = call.replace('I', first).replace('J', second);
                let script = format!("{TABLES} pcall(function() return {filled} end) return 1");
                let reply = client.eval_patiently(&script, "0");

                let is_limited = ["1 s of processor time", "64 MiB of memory"]
                    .iter()
                    .any(|limit| LONG_CALLS.contains(call) && reply.contains(limit));
                assert!(reply == ":1\r\n" || is_limited, "{filled}: {reply}");
            }
        }
    }
}

#[test]
fn an_impossible_range_gets_the_usual_error_of_lua() {
    let cluster = Cluster::found("impossible", &[1]);
    let mut client = Client::new(cluster.port(1));

    for range in
        ["0, 2147483647", "-2147483647", "2147483648", "'0', '2147483647'", "0/0, 2^31 - 1"]
    {
        assert_eq!(
            client.eval_patiently(&format!("return {{unpack({{1, 2, 3}}, {range})}}"), "0"),
            "-ERR user_script:1: too many results to unpack script: on @user_script:1.\r\n"
        );
    }
}

#[test]
fn a_script_reaches_nothing_that_the_other_known_faults_of_lua_need() {
    let cluster = Cluster::found("faults", &[1]);
    let mut client = Client::new(cluster.port(1));

    for name in ["load", "newproxy", "getfenv", "setfenv", "debug", "bit", "struct", "cmsgpack"] {
        for script in [format!("return {name}"), format!("return loadstring('return {name}')()")] {
            let reply = client.eval_patiently(&script, "0");
            assert!(reply.contains("nonexistent global variable"), "{script}: {reply}");
        }
    }

    for (script, expected) in [
        // Compiled code is not checked, so it must not load.
        ("\x1bLua", "attempt to load a binary chunk"),
        ("return {select(2, loadstring(string.dump(function() end)))}", "a binary chunk"),
        // A metatable that all scripts share stays closed.
        ("return tostring(getmetatable(''))", "false"),
        ("return tostring(getmetatable(_G))", "false"),
        ("setmetatable(string, {})", "protected metatable"),
        ("setmetatable(cjson.null, {})", "table expected"),
        // No source is long enough for the lexer's count of `=` to overflow.
        ("return loadstring('[' .. ('='):rep(2^31 - 1))", "64 MiB of memory"),
        ("error({})", "-ERR unknown error"),
        ("return cjson.decode(('['):rep(1e5))", "less nesting"),
        ("return loadstring('return ' .. ('('):rep(1e5)) or 'refused'", "refused"),
        // The interpreter is replaced after this script, in the middle of a collection.
        (
            "local long = ('x'):rep(2^23) collectgarbage('step', 1) collectgarbage('stop') return 1",
            ":1",
        ),
        // A call fills in parameters that its caller has left out.
        (
            "return loadstring('return function(' .. ('a, '):rep(150) .. '...) return 2 end')()()",
            ":2",
        ),
    ] {
        let reply = client.eval_patiently(script, "0");
        assert!(reply.contains(expected), "{script}: {reply}");
    }
}

#[test]
fn no_line_break_from_a_script_begins_another_reply() {
    let cluster = Cluster::found("breaks", &[1]);
    let mut client = Client::new(cluster.port(1));

    for script in [
        "return redis.error_reply(ARGV[1])",
        "return redis.status_reply(ARGV[1])",
        "return {err = ARGV[1]}",
        "return {ok = ARGV[1]}",
        "error(ARGV[1])",
        "error({err = ARGV[1]})",
        "error(redis.error_reply(ARGV[1]))",
        "return 1 [[a\r\n:7]]",
    ] {
        let reply = client.eval_patiently(script, "0 a\r\n:7");
        assert!(reply.contains(":7") && !reply.trim_end().contains('\r'), "{script}: {reply:?}");
        assert_eq!(client.call("PING"), "+PONG\r\n", "{script}");
    }
}
