//! The one table of all commands. The server, `COMMAND`, the metrics and `docs/reference/commands.md` follow it.

use self::CommandAccess::{Other, Read, Write};
use self::CommandGroup::{
    Connection, Expiry, Hashes, Keys, Messages, Scripts, Strings, Transactions,
};

/// A command, or a subcommand such as `SCRIPT|LOAD`.
pub(crate) struct CommandSpec {
    pub(crate) group: CommandGroup,
    pub(crate) name: &'static str,
    /// The number of its words. As in Redis, a negative number means at least so many.
    pub(crate) arity: isize,
    pub(crate) access: CommandAccess,
    /// The positions of the first and the last key, and the step. -1 is the last word.
    pub(crate) keys: [isize; 3],
    /// The arguments, for people.
    pub(crate) syntax: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CommandGroup {
    Strings,
    Expiry,
    Keys,
    Hashes,
    Scripts,
    Transactions,
    Messages,
    Connection,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CommandAccess {
    Read,
    Write,
    Other,
}

const NONE: [isize; 3] = [0, 0, 0];
const ONE: [isize; 3] = [1, 1, 1];
const TWO: [isize; 3] = [1, 2, 1];
const ALL: [isize; 3] = [1, -1, 1];
const PAIRS: [isize; 3] = [1, -1, 2];

const fn command(
    group: CommandGroup,
    name: &'static str,
    arity: isize,
    access: CommandAccess,
    keys: [isize; 3],
    syntax: &'static str,
) -> CommandSpec {
    CommandSpec { group, name, arity, access, keys, syntax }
}

#[rustfmt::skip]
pub(crate) static COMMANDS: [CommandSpec; 128] = [
    command(Strings, "GET", 2, Read, ONE, "key"),
    command(Strings, "SET", -3, Write, ONE, "key value [NX|XX|IFEQ old] [GET] [EX s|PX ms|EXAT time|PXAT time|KEEPTTL]"),
    command(Strings, "MGET", -2, Read, ALL, "key…"),
    command(Strings, "MSET", -3, Write, PAIRS, "(key value)…"),
    command(Strings, "MSETNX", -3, Write, PAIRS, "(key value)…"),
    command(Strings, "SETNX", 3, Write, ONE, "key value"),
    command(Strings, "SETEX", 4, Write, ONE, "key s value"),
    command(Strings, "PSETEX", 4, Write, ONE, "key ms value"),
    command(Strings, "GETSET", 3, Write, ONE, "key value"),
    command(Strings, "GETDEL", 2, Write, ONE, "key"),
    command(Strings, "GETEX", -2, Write, ONE, "key [EX s|PX ms|EXAT time|PXAT time|PERSIST]"),
    command(Strings, "DELIFEQ", 3, Write, ONE, "key value"),
    command(Strings, "INCR", 2, Write, ONE, "key"),
    command(Strings, "DECR", 2, Write, ONE, "key"),
    command(Strings, "INCRBY", 3, Write, ONE, "key amount"),
    command(Strings, "DECRBY", 3, Write, ONE, "key amount"),
    command(Strings, "INCRBYFLOAT", 3, Write, ONE, "key amount"),
    command(Strings, "APPEND", 3, Write, ONE, "key value"),
    command(Strings, "STRLEN", 2, Read, ONE, "key"),
    command(Strings, "GETRANGE", 4, Read, ONE, "key start end"),
    command(Strings, "SUBSTR", 4, Read, ONE, "key start end"),
    command(Strings, "SETRANGE", 4, Write, ONE, "key offset value"),
    command(Strings, "LCS", -3, Read, TWO, "key key [LEN|IDX] [MINMATCHLEN length] [WITHMATCHLEN]"),
    command(Expiry, "EXPIRE", -3, Write, ONE, "key s [NX|XX|GT|LT]"),
    command(Expiry, "PEXPIRE", -3, Write, ONE, "key ms [NX|XX|GT|LT]"),
    command(Expiry, "EXPIREAT", -3, Write, ONE, "key time [NX|XX|GT|LT]"),
    command(Expiry, "PEXPIREAT", -3, Write, ONE, "key time [NX|XX|GT|LT]"),
    command(Expiry, "PERSIST", 2, Write, ONE, "key"),
    command(Expiry, "TTL", 2, Read, ONE, "key"),
    command(Expiry, "PTTL", 2, Read, ONE, "key"),
    command(Expiry, "EXPIRETIME", 2, Read, ONE, "key"),
    command(Expiry, "PEXPIRETIME", 2, Read, ONE, "key"),
    command(Keys, "DEL", -2, Write, ALL, "key…"),
    command(Keys, "UNLINK", -2, Write, ALL, "key…"),
    command(Keys, "EXISTS", -2, Read, ALL, "key…"),
    command(Keys, "TOUCH", -2, Read, ALL, "key…"),
    command(Keys, "TYPE", 2, Read, ONE, "key"),
    command(Keys, "RENAME", 3, Write, TWO, "key new"),
    command(Keys, "RENAMENX", 3, Write, TWO, "key new"),
    command(Keys, "COPY", -3, Write, TWO, "key new [DB database] [REPLACE]"),
    command(Keys, "MOVE", 3, Write, ONE, "key database"),
    command(Keys, "KEYS", 2, Read, NONE, "pattern"),
    command(Keys, "SCAN", -2, Read, NONE, "cursor [MATCH pattern] [COUNT count] [TYPE type]"),
    command(Keys, "RANDOMKEY", 1, Read, NONE, ""),
    command(Keys, "DBSIZE", 1, Read, NONE, ""),
    command(Keys, "FLUSHDB", -1, Write, NONE, "[SYNC|ASYNC]"),
    command(Keys, "FLUSHALL", -1, Write, NONE, "[SYNC|ASYNC]"),
    command(Keys, "SELECT", 2, Other, NONE, "database"),
    command(Keys, "TIME", 1, Other, NONE, ""),
    command(Hashes, "HGET", 3, Read, ONE, "key field"),
    command(Hashes, "HMGET", -3, Read, ONE, "key field…"),
    command(Hashes, "HGETALL", 2, Read, ONE, "key"),
    command(Hashes, "HKEYS", 2, Read, ONE, "key"),
    command(Hashes, "HVALS", 2, Read, ONE, "key"),
    command(Hashes, "HLEN", 2, Read, ONE, "key"),
    command(Hashes, "HEXISTS", 3, Read, ONE, "key field"),
    command(Hashes, "HSTRLEN", 3, Read, ONE, "key field"),
    command(Hashes, "HSCAN", -3, Read, ONE, "key cursor [MATCH pattern] [COUNT count] [NOVALUES]"),
    command(Hashes, "HRANDFIELD", -2, Read, ONE, "key [count [WITHVALUES]]"),
    command(Hashes, "HSET", -4, Write, ONE, "key (field value)…"),
    command(Hashes, "HMSET", -4, Write, ONE, "key (field value)…"),
    command(Hashes, "HSETNX", 4, Write, ONE, "key field value"),
    command(Hashes, "HDEL", -3, Write, ONE, "key field…"),
    command(Hashes, "HINCRBY", 4, Write, ONE, "key field amount"),
    command(Hashes, "HINCRBYFLOAT", 4, Write, ONE, "key field amount"),
    command(Scripts, "EVAL", -3, Other, NONE, "script count [key…] [argument…]"),
    command(Scripts, "EVALSHA", -3, Other, NONE, "digest count [key…] [argument…]"),
    command(Scripts, "EVAL_RO", -3, Read, NONE, "script count [key…] [argument…]"),
    command(Scripts, "EVALSHA_RO", -3, Read, NONE, "digest count [key…] [argument…]"),
    command(Scripts, "SCRIPT", -2, Other, NONE, ""),
    command(Scripts, "SCRIPT|LOAD", 3, Other, NONE, "script"),
    command(Scripts, "SCRIPT|EXISTS", -3, Other, NONE, "digest…"),
    command(Scripts, "SCRIPT|FLUSH", -2, Other, NONE, "[SYNC|ASYNC]"),
    command(Transactions, "MULTI", 1, Other, NONE, ""),
    command(Transactions, "EXEC", 1, Other, NONE, ""),
    command(Transactions, "DISCARD", 1, Other, NONE, ""),
    command(Transactions, "WATCH", -2, Other, ALL, "key…"),
    command(Transactions, "UNWATCH", 1, Other, NONE, ""),
    command(Messages, "PUBLISH", 3, Other, NONE, "channel message"),
    command(Messages, "SUBSCRIBE", -2, Other, NONE, "channel…"),
    command(Messages, "PSUBSCRIBE", -2, Other, NONE, "pattern…"),
    command(Messages, "UNSUBSCRIBE", -1, Other, NONE, "[channel…]"),
    command(Messages, "PUNSUBSCRIBE", -1, Other, NONE, "[pattern…]"),
    command(Messages, "PUBSUB", -2, Other, NONE, ""),
    command(Messages, "PUBSUB|CHANNELS", -2, Other, NONE, "[pattern]"),
    command(Messages, "PUBSUB|NUMSUB", -2, Other, NONE, "[channel…]"),
    command(Messages, "PUBSUB|NUMPAT", 2, Other, NONE, ""),
    command(Connection, "AUTH", -2, Other, NONE, "[default] password"),
    command(Connection, "HELLO", -1, Other, NONE, "[2|3 [AUTH default password] [SETNAME name]]"),
    command(Connection, "PING", -1, Other, NONE, "[text]"),
    command(Connection, "ECHO", 2, Other, NONE, "text"),
    command(Connection, "QUIT", -1, Other, NONE, ""),
    command(Connection, "RESET", 1, Other, NONE, ""),
    command(Connection, "READONLY", 1, Other, NONE, ""),
    command(Connection, "READWRITE", 1, Other, NONE, ""),
    command(Connection, "INFO", -1, Other, NONE, "[section…]"),
    command(Connection, "ROLE", 1, Other, NONE, ""),
    command(Connection, "SENTINEL", -2, Other, NONE, ""),
    command(Connection, "SENTINEL|GET-MASTER-ADDR-BY-NAME", 3, Other, NONE, "cluster"),
    command(Connection, "SENTINEL|MASTERS", 2, Other, NONE, ""),
    command(Connection, "SENTINEL|MASTER", 3, Other, NONE, "cluster"),
    command(Connection, "SENTINEL|REPLICAS", 3, Other, NONE, "cluster"),
    command(Connection, "SENTINEL|SLAVES", 3, Other, NONE, "cluster"),
    command(Connection, "SENTINEL|SENTINELS", 3, Other, NONE, "cluster"),
    command(Connection, "CONFIG", -2, Other, NONE, ""),
    command(Connection, "CONFIG|GET", -3, Other, NONE, "pattern…"),
    command(Connection, "SLOWLOG", -2, Other, NONE, ""),
    command(Connection, "SLOWLOG|GET", -2, Other, NONE, "[count]"),
    command(Connection, "SLOWLOG|LEN", 2, Other, NONE, ""),
    command(Connection, "SLOWLOG|RESET", 2, Other, NONE, ""),
    command(Connection, "LATENCY", -2, Other, NONE, ""),
    command(Connection, "LATENCY|LATEST", 2, Other, NONE, ""),
    command(Connection, "LATENCY|HISTOGRAM", -2, Other, NONE, "[command…]"),
    command(Connection, "CLIENT", -2, Other, NONE, ""),
    command(Connection, "CLIENT|ID", 2, Other, NONE, ""),
    command(Connection, "CLIENT|GETNAME", 2, Other, NONE, ""),
    command(Connection, "CLIENT|SETNAME", 3, Other, NONE, "name"),
    command(Connection, "CLIENT|SETINFO", 4, Other, NONE, "LIB-NAME|LIB-VER text"),
    command(Connection, "CLIENT|NO-EVICT", 3, Other, NONE, "ON|OFF"),
    command(Connection, "CLIENT|NO-TOUCH", 3, Other, NONE, "ON|OFF"),
    command(Connection, "COMMAND", -1, Other, NONE, ""),
    command(Connection, "COMMAND|COUNT", 2, Other, NONE, ""),
    command(Connection, "COMMAND|LIST", -2, Other, NONE, ""),
    command(Connection, "COMMAND|INFO", -2, Other, NONE, "[command…]"),
    command(Connection, "COMMAND|DOCS", -2, Other, NONE, "[command…]"),
    command(Connection, "COMMAND|GETKEYS", -3, Other, NONE, "command [argument…]"),
    command(Connection, "COMMAND|GETKEYSANDFLAGS", -3, Other, NONE, "command [argument…]"),
    command(Connection, "COMMAND|HELP", 2, Other, NONE, ""),
];

/// What Redis has and Quorate leaves out, with the commands whose error says so.
#[rustfmt::skip]
pub(super) const ABSENT: [(&str, &str); 6] = [
    ("lists", "BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH LINDEX LINSERT LLEN LMOVE LMPOP LPOP LPOS LPUSH LPUSHX LRANGE \
               LREM LSET LTRIM RPOP RPOPLPUSH RPUSH RPUSHX"),
    ("sets", "SADD SCARD SDIFF SDIFFSTORE SINTER SINTERCARD SINTERSTORE SISMEMBER SMEMBERS SMISMEMBER SMOVE SPOP \
              SRANDMEMBER SREM SSCAN SUNION SUNIONSTORE"),
    ("sorted sets", "BZMPOP BZPOPMAX BZPOPMIN ZADD ZCARD ZCOUNT ZDIFF ZDIFFSTORE ZINCRBY ZINTER ZINTERCARD \
                     ZINTERSTORE ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER ZRANGE ZRANGEBYLEX \
                     ZRANGEBYSCORE ZRANGESTORE ZRANK ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE ZREVRANGE \
                     ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION ZUNIONSTORE"),
    ("streams", "XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP XREVRANGE XTRIM"),
    ("sharded pub/sub", "SPUBLISH SSUBSCRIBE SUNSUBSCRIBE"),
    ("Redis Cluster", "ASKING CLUSTER"),
];

impl CommandSpec {
    /// The command's position in [`COMMANDS`].
    pub(crate) fn position(&'static self) -> usize {
        (std::ptr::from_ref(self).addr() - COMMANDS.as_ptr().addr()) / size_of::<CommandSpec>()
    }

    /// The subcommands of this command. They follow it in the table.
    pub(crate) fn subcommands(&'static self) -> impl Iterator<Item = &'static CommandSpec> {
        COMMANDS[self.position() + 1..].iter().take_while(move |it| {
            it.name.strip_prefix(self.name).is_some_and(|rest| rest.starts_with('|'))
        })
    }

    /// The command as a person types it.
    pub(crate) fn usage(&self) -> String {
        format!("{} {}", self.name.replace('|', " "), self.syntax).trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subcommand_follows_its_command() {
        let found: Vec<_> = COMMANDS.iter().flat_map(|it| it.subcommands()).collect();
        let all: Vec<_> = COMMANDS.iter().filter(|it| it.name.contains('|')).collect();
        assert_eq!(found.len(), all.len());
    }

    /// The requests that a line of a benchmark's cases measures, or for which it states why it does not.
    fn covered_requests(line: &str) -> &str {
        if let Some(exception) = line.strip_prefix("not ") {
            return exception.split_once(": ").expect("an exception states its reason").0;
        }

        let case = line.trim_start_matches("once ");
        case.split('|').nth(1).unwrap_or(case)
    }

    #[test]
    fn each_command_has_a_case_in_the_benchmarks() -> std::io::Result<()> {
        for file in ["commands/cases.txt", "waits.txt"] {
            let path = format!("{}/benches/{file}", env!("CARGO_MANIFEST_DIR"));
            let cases = std::fs::read_to_string(path)?;
            let lines = cases.lines().filter(|line| !line.starts_with('#'));
            let requests = lines.flat_map(|line| covered_requests(line).split(';'));
            let requests: Vec<_> = requests.map(|it| format!("{} ", it.trim())).collect();

            for command in &COMMANDS {
                let words = format!("{} ", command.name.replace('|', " "));
                let has_case = requests.iter().any(|request| request.starts_with(&words));
                assert!(has_case, "add a case for {words}to server/benches/{file}");
            }
        }
        Ok(())
    }

    /// `QUORATE_RECORD=1` writes the list again.
    #[test]
    fn the_manual_lists_the_commands_of_the_table() -> std::io::Result<()> {
        let mut list = "| group | commands |\n|---|---|\n".to_owned();
        for group in COMMANDS.chunk_by(|one, other| one.group == other.group) {
            // A command that needs a subcommand has no syntax of its own.
            let shown = group
                .iter()
                .filter(|it| it.arity != -2 || !it.syntax.is_empty() || it.name.contains('|'));
            let usages: Vec<_> =
                shown.map(|it| format!("`{}`", it.usage().replace('|', "\\|"))).collect();
            list += &format!("| {:?} | {} |\n", group[0].group, usages.join("<br>"));
        }
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/commands.md");
        let page = std::fs::read_to_string(file)?;
        let (before, rest) =
            page.split_once("| group | commands |").expect("the page has the list");
        let expected = format!("{before}{list}\n{}", rest.split_once("\n\n").unwrap_or_default().1);
        if std::env::var_os("QUORATE_RECORD").is_some() {
            return std::fs::write(file, expected);
        }
        assert!(page == expected, "run this test with QUORATE_RECORD=1");
        Ok(())
    }
}
