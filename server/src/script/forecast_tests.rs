//! Forecasts save round trips, and change neither a reply nor a byte of the log.

use std::time::Duration;

use super::forecast::{ForecastRequest, JobForecasts, ScriptForecast};
use super::job::{AttemptTerms, ScriptJob};
use super::lua::Interpreter;
use super::planner::ForecastPlanner;
use super::tests::{attempt_on, requests};
use super::{CallHandler, ScriptEnd, ScriptEngine, ScriptInput};
use crate::resp::RespVersion;
use crate::store::Data;
use crate::store::script_cache::sha1;

const TERMS: AttemptTerms = AttemptTerms { time: 1_000, level: 3, is_late: false };
const COUNT: &str = "return redis.call('incr', KEYS[1])";

/// Counts the scripts that run call by call.
struct CountingEngine {
    lua: Interpreter,
    runs: usize,
    slice: Duration,
}

impl ScriptEngine for CountingEngine {
    fn run(&mut self, script: &ScriptInput<'_>, call: CallHandler<'_>) -> ScriptEnd {
        self.runs += 1;
        self.lua.run(script, call)
    }

    fn forecast(&mut self, request: ForecastRequest<'_>) -> Vec<Option<ScriptForecast>> {
        request.run(&mut self.lua, self.slice)
    }
}

/// Runs the jobs in groups of at most `size`, and compares each with a run without forecasts. Returns how many
/// scripts ran call by call, and how many forecasts were wrong.
fn compare(script: &str, jobs: &[&str], size: usize) -> (usize, usize) {
    compare_within(Duration::MAX, script, jobs, size)
}

fn compare_within(slice: Duration, script: &str, jobs: &[&str], size: usize) -> (usize, usize) {
    let mut data = Data::default();
    let load = format!("SCRIPT|LOAD|{script}");
    let keys = "SET n 5 PX 900;HSET h b 1 a 2;SETRANGE long 9000 x;MSET to-n n to-to-n to-n";
    let fields: String = (0..100).map(|number| format!(" f{number} {number}")).collect();
    let large =
        format!("HSET large{fields};PEXPIRE large 900;HSET large heavy {}", "1".repeat(5_000));
    for setup in keys.split(';').chain(large.split(';')).chain([&load[..]]) {
        attempt_on(&mut data, TERMS, setup);
    }
    let by_digest = format!("EVALSHA|{}", sha1(script.as_bytes()));
    let job = |text: &&str| ScriptJob {
        requests: requests(
            &text.replace("SHA", &by_digest).replace("RUN", &format!("EVAL|{script}")),
        ),
        database: 0,
        protocol: RespVersion::Resp2,
        transaction: text.contains(';').then(Vec::new),
    };
    let jobs: Vec<ScriptJob> = jobs.iter().map(job).collect();
    let lua = Interpreter::new().expect("the prelude runs");
    let mut engine = CountingEngine { lua, runs: 0, slice };
    let (mut planner, mut plain) = (ForecastPlanner::default(), data.clone());
    let (mut done, mut missed) = (0, 0);
    while done < jobs.len() {
        for forecasts in planner.forecast(jobs[done..].iter().take(size), &data, 3, &mut engine) {
            let found = jobs[done].attempt(&mut data, TERMS, forecasts, &mut engine);
            let expected =
                jobs[done].attempt(&mut plain, TERMS, JobForecasts::default(), &mut engine.lua);
            assert_eq!(
                (found.replies, found.batch),
                (expected.replies, expected.batch),
                "{script}"
            );
            found.missed.iter().for_each(|digest| planner.note_miss(digest));
            (done, missed) = (done + 1, missed + found.missed.len());
        }
    }
    (engine.runs, missed)
}

#[test]
fn scripts_on_their_declared_keys_need_no_round_trip_for_a_call() {
    for script in [
        COUNT,
        "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], ARGV[1]) return old",
        "return {redis.call('pttl', KEYS[1]), redis.call('pexpire', KEYS[1], 70), redis.call('time')}",
        "redis.setresp(3) redis.call('hincrby', KEYS[1], ARGV[1], 1) return redis.call('hkeys', KEYS[1])",
        "redis.call('del', KEYS[1]) redis.call('publish', 'free', 1) error('late')",
        "#!lua flags=no-writes\nreturn redis.call('del', KEYS[1])",
    ] {
        let jobs =
            ["RUN|1|n|1", "RUN|1|h|2", "RUN|1|new|3", "SET n 9;RUN|1|n|4", "SELECT 1;RUN|1|n|5"];
        assert_eq!(compare(script, &jobs.repeat(4), 64), (0, 0), "{script}");
    }
    assert_eq!(compare(COUNT, &["RUN|1|n"; 300], 300), (0, 0));
}

#[test]
fn scripts_on_undeclared_keys_need_none_either_unless_they_follow_a_long_chain() {
    let follow = "local key = ARGV[1] for _ = 1, ARGV[2] do key = redis.call('get', key) or 'none' end \
                  return redis.call('incr', key)";
    let jobs = ["RUN|0|n|0", "RUN|0|new|0", "RUN|0|to-n|1", "SELECT 1;RUN|0|n|0"];
    for size in [1, 64] {
        assert_eq!(compare(follow, &jobs.repeat(4), size), (0, 0));
    }
    assert_eq!(compare(follow, &["RUN|0|to-to-n|2"], 1), (1, 1));
}

#[test]
fn scripts_on_some_fields_of_a_large_hash_need_none_either() {
    for script in [
        "return redis.call('hincrby', KEYS[1], ARGV[1], 1)",
        "return {redis.call('hdel', KEYS[1], ARGV[1]), redis.call('exists', KEYS[1]), redis.call('pttl', KEYS[1])}",
        "return redis.call('hmget', 'large', ARGV[1], 'f9')",
    ] {
        let jobs = ["RUN|1|large|f1", "RUN|1|large|new", "HINCRBY large f2 5;RUN|1|large|f2"];
        for size in [1, 64] {
            assert_eq!(compare(script, &jobs.repeat(4), size), (0, 0), "{script}");
        }
    }
}

#[test]
fn a_script_may_name_each_of_many_fields_twice() {
    let script = "for i = 1, 60 do redis.call('hset', KEYS[1], 'f' .. i, redis.call('hget', KEYS[1], 'f' .. i) or 0) end";
    assert_eq!(compare(script, &["RUN|1|large"; 3], 1), (0, 0));
}

#[test]
fn a_script_that_reads_a_whole_large_hash_keeps_its_forecasts_for_small_ones() {
    let jobs = ["RUN|1|large", "RUN|1|h", "RUN|1|h"].repeat(5);
    for call in ["hgetall", "hlen"] {
        for size in [1, 64] {
            assert_eq!(
                compare(&format!("return redis.call('{call}', KEYS[1])"), &jobs, size),
                (5, 0)
            );
        }
    }
}

#[test]
fn a_long_script_gets_forecasts_once_the_worker_has_compiled_it() {
    let padding = "x".repeat(40_000);
    let jobs = ["SHA|1|n"; 30];
    // The first forecast fails, and the script then pauses for eight runs.
    assert_eq!(compare(&format!("{COUNT} --{padding}"), &jobs, 1), (9, 0));
    assert_eq!(compare(&format!("{COUNT} --{padding} random"), &jobs, 1), (30, 0));
}

#[test]
fn only_a_new_script_is_compiled_when_it_is_loaded() {
    let jobs = ["SCRIPT|LOAD|return 1", "SCRIPT|LOAD|return 2", "SCRIPT|LOAD|return 2"];
    assert_eq!(compare("return 1", &jobs, 1), (1, 0));
    assert_eq!(compare("return 1", &["SCRIPT|LOAD|no lua"; 2], 1), (2, 0));
}

#[test]
fn a_wrong_forecast_leaves_no_trace_and_its_script_pauses() {
    for call in ["'strlen', 'long'", "'dbsize'", "'hstrlen', 'large', 'heavy'"] {
        let script = format!("return {{redis.call('incr', KEYS[1]), redis.call({call})}}");
        assert_eq!(compare(&script, &["RUN|1|own"; 18], 1), (18, 2));
    }
}

#[test]
fn a_script_without_a_forecast_spoils_no_other_forecast() {
    let jobs = ["RUN|2|n|long", "RUN|1|other", "EVAL|return 7|0;RUN|1|other"];
    assert_eq!(compare(COUNT, &jobs, 64), (2, 0));
    assert_eq!(compare(COUNT, &["RUN|2|n|long;RUN|1|n"], 64), (2, 0));
}

#[test]
fn a_group_ends_with_the_time_of_its_forecasts_but_a_transaction_stays_whole() {
    let jobs = ["RUN|1|n", "RUN|1|n", "RUN|1|n;RUN|1|n;RUN|1|n", "RUN|1|n"];
    assert_eq!(compare_within(Duration::ZERO, COUNT, &jobs, 64), (2, 0));
}

#[test]
fn random_scripts_and_long_runs_get_no_forecast() {
    for script in [
        "return math.random(1)",
        "return ('x'):rep(40000)",
        "for i = 1, 9 do pcall(redis.call, 'set', i, ('x'):rep(9000)) end",
    ] {
        assert_eq!(compare(script, &["RUN|0"; 2], 64), (2, 0), "{script}");
    }
}
