//! `CONFIG GET`: the settings of Redis that tools ask for, with the values that describe this server.

use std::collections::BTreeMap;

use super::proposals::Proposals;
use crate::commands::ErrorReply;
use crate::resp::RespReplies;
use crate::store::pattern;
use crate::store::subscribers::Topic;

/// The most bytes of the patterns of one request. Each counts one more.
const PATTERN_BYTES: usize = 16 << 10;

impl Proposals {
    /// Replies each setting that matches a pattern, in any case.
    pub(super) fn show_settings(
        &self,
        patterns: &[&[u8]],
        replies: &mut RespReplies,
    ) -> Result<(), ErrorReply> {
        if patterns.iter().map(|it| it.len() + 1).sum::<usize>() > PATTERN_BYTES {
            return Err(format!(
                "ERR the patterns are too long: the limit is {PATTERN_BYTES} bytes"
            ));
        }

        let settings = self.settings();
        let names: Vec<Topic> = settings.keys().cloned().collect();
        let mut found = BTreeMap::new();
        for asked in patterns {
            for name in pattern::among(Some(&asked.to_ascii_lowercase()), names.clone())? {
                // As in Valkey, a plain name comes back as the client has spelt it.
                let shown = if asked.eq_ignore_ascii_case(&name) { asked } else { &name[..] };
                found.entry(name.clone()).or_insert_with(|| shown.to_vec());
            }
        }

        replies.map(found.len());
        for (name, shown) in found {
            replies.bulk(shown);
            replies.bulk(&settings[&name]);
        }
        Ok(())
    }

    fn settings(&self) -> BTreeMap<Topic, String> {
        let settings = [
            ("appendfsync", "always"),
            ("appendonly", "yes"),
            ("cluster-enabled", "no"),
            ("databases", "16"),
            ("maxclients", &self.facts.most_clients.to_string()),
            ("maxmemory", &self.shown_max_memory().to_string()),
            ("maxmemory-policy", "noeviction"),
            ("notify-keyspace-events", &self.store.subscribers().events.to_string()),
            ("port", &self.facts.port.to_string()),
            ("save", ""),
            ("timeout", "0"),
            // With these values, `LATENCY` and `SLOWLOG` record nothing in Redis too.
            ("latency-monitor-threshold", "0"),
            ("latency-tracking", "no"),
            ("slowlog-log-slower-than", "-1"),
            ("slowlog-max-len", "0"),
        ];
        settings.map(|(name, value)| (name.as_bytes().into(), value.to_owned())).into()
    }
}
