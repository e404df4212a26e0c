//! Answers `PUBSUB` for the whole cluster, because a load balancer spreads subscribers over the nodes.
//!
//! Subscriptions are not in the log, so the node asks the other members. It leaves out a member that counts as down.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::caller::{NO_LEADER, Unanswered};
use super::connection::Connection;
use super::proposals::{Proposals, aside};
use crate::commands::{self, ErrorReply};
use crate::resp::{REPLY_TOO_LONG, RespReplies, request};
use crate::store::pattern;
use crate::store::subscribers::{Subscribers, Topic};

/// The most bytes of names in a question, and in an answer. Each name counts with [`OVERHEAD`].
const QUESTION_BYTES: usize = 32 << 10;
const ANSWER_BYTES: usize = 16 << 20;
const OVERHEAD: usize = 16;
/// The pause before a member is asked again.
const PAUSE: Duration = Duration::from_millis(20);
const NO_ANSWER: &str = "another node has not counted its subscribers in time";

/// Limits the censuses at a time. A node takes few questions at once, and Sentinel's must find room.
pub(super) struct CensusTurns(Semaphore);

impl Default for CensusTurns {
    fn default() -> CensusTurns {
        CensusTurns(Semaphore::new(4))
    }
}

/// A channel or a pattern in base64, because JSON has no bytes.
#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct EncodedTopic(String);

impl EncodedTopic {
    fn new(topic: &[u8]) -> EncodedTopic {
        EncodedTopic(STANDARD.encode(topic))
    }

    fn decode(&self) -> Topic {
        STANDARD.decode(&self.0).unwrap_or_default().into()
    }
}

/// Which subscriptions a node wants to know of.
#[derive(Serialize, Deserialize, Default, PartialEq, Eq, Debug)]
pub(crate) struct CensusQuestion {
    channels: BTreeSet<EncodedTopic>,
    /// It also wants the channels that match one of these patterns.
    matching: BTreeSet<EncodedTopic>,
    wants_patterns: bool,
}

/// The subscriptions at one node, or at several.
#[derive(Serialize, Deserialize, Default)]
pub(crate) struct Census {
    /// The number of subscribers of each channel that has any.
    channels: BTreeMap<EncodedTopic, usize>,
    patterns: BTreeSet<EncodedTopic>,
}

impl CensusQuestion {
    /// What all `PUBSUB` among these requests need, so that they share one round.
    fn for_requests(mut requests: &[u8]) -> CensusQuestion {
        let mut question = CensusQuestion::default();
        let all_channels = || EncodedTopic::new(b"*");
        let mut bytes = 0;

        while let Some((words, length)) = request::arguments(requests) {
            requests = &requests[length..];
            let Ok(command) = commands::find(&words) else { continue };
            let Some(subcommand) = command.name.strip_prefix("PUBSUB|") else { continue };

            bytes += size(&words[2..]);
            let mut topics = words[2..].iter().map(|it| EncodedTopic::new(it));
            match subcommand {
                "NUMPAT" => question.wants_patterns = true,
                _ if bytes > QUESTION_BYTES => _ = question.matching.insert(all_channels()),
                "NUMSUB" => question.channels.extend(topics),
                _ => _ = question.matching.insert(topics.next().unwrap_or_else(all_channels)),
            }
        }
        question
    }

    /// The answer of a node with these subscribers. `None` if it is too long, or takes too long to match.
    pub(crate) fn answer(&self, own: &Subscribers) -> Option<Census> {
        let mut channels = BTreeSet::from_iter(self.channels.iter().map(EncodedTopic::decode));
        for wanted in &self.matching {
            channels.extend(matching(Some(&wanted.decode()), own.channels()).ok()?);
        }
        let patterns = if self.wants_patterns { own.patterns() } else { Vec::new() };

        let bytes = size(&channels) + size(&patterns);
        if bytes > ANSWER_BYTES {
            return None;
        }
        aside(bytes, || {
            let counted = channels.iter().map(|it| (EncodedTopic::new(it), own.of_channel(it)));
            Some(Census {
                channels: counted.filter(|(_, subscribers)| *subscribers > 0).collect(),
                patterns: patterns.iter().map(|it| EncodedTopic::new(it)).collect(),
            })
        })
    }
}

fn size(topics: impl IntoIterator<Item: AsRef<[u8]>>) -> usize {
    topics.into_iter().map(|it| it.as_ref().len() + OVERHEAD).sum()
}

fn matching(pattern: Option<&[u8]>, channels: Vec<Topic>) -> Result<Vec<Topic>, ErrorReply> {
    // Even one channel can take long to match.
    let cost = if pattern.is_some() { usize::MAX } else { size(&channels) };
    Ok(aside(cost, || pattern::among(pattern, channels))?)
}

impl Proposals {
    /// The subscriptions at all other members, as far as these requests ask for them.
    pub(super) async fn take_census(
        self: &Arc<Self>,
        requests: &[u8],
    ) -> Result<Census, ErrorReply> {
        if self.sentinel.counts.borrow().all == 1 {
            return Ok(Census::default());
        }
        let question = aside(requests.len(), || CensusQuestion::for_requests(requests));
        if question == CensusQuestion::default() {
            return Ok(Census::default());
        }

        let counted = timeout(self.patience, self.ask_members(question)).await;
        counted.unwrap_or_else(|_| Err(Unanswered::Refused(NO_ANSWER).to_string()))
    }

    async fn ask_members(self: &Arc<Self>, question: CensusQuestion) -> Result<Census, ErrorReply> {
        let no_cluster = || Unanswered::Refused(NO_LEADER).to_string();
        self.init_wait.refuse().map_err(|error| error.to_string())?;
        self.refuse_if_removed().map_err(|error| error.to_string())?;
        let _turn = self.census_turns.0.acquire().await;

        let status = self.node.status().await.map_err(|_| no_cluster())?;
        let others = status.configuration.members().filter(|id| *id != status.id);

        // This is `AdminRequest::Census`.
        let question = serde_json::json!({ "Census": question }).to_string();
        let ask = |id| Arc::clone(self).ask_member(id, question.clone());
        let answers = JoinSet::from_iter(others.map(ask)).join_all().await;
        let answers = BTreeMap::from_iter(answers.into_iter().flatten());

        // Otherwise this node may be the one that is cut off.
        let voters = &status.configuration.voters;
        let heard = voters.iter().filter(|id| **id == status.id || answers.contains_key(id));
        if 2 * heard.count() <= voters.len() {
            return Err(no_cluster());
        }

        let mut sum = Census::default();
        for census in answers.into_values() {
            let Census { channels, patterns } = census.ok_or(REPLY_TOO_LONG)?;
            for (channel, subscribers) in channels {
                *sum.channels.entry(channel).or_default() += subscribers;
            }
            sum.patterns.extend(patterns);
        }
        Ok(sum)
    }

    /// Asks until the member answers. `None` once it counts as down, or is removed.
    async fn ask_member(
        self: Arc<Self>,
        id: NodeId,
        question: String,
    ) -> Option<(NodeId, Option<Census>)> {
        let answered = async {
            loop {
                if let Ok(answer) = self.node.ask(id, question.clone()).await {
                    return Some(answer);
                }
                if !self.node.status().await.ok()?.configuration.is_member(id) {
                    return None;
                }
                sleep(PAUSE).await;
            }
        };
        let mut silent = self.sentinel.silent.subscribe();
        let answer = tokio::select! {
            biased;
            _ = silent.wait_for(|members| members.contains(&id)) => return None,
            answer = answered => answer?,
        };

        // A node of an earlier release refuses the question.
        let answer: Option<Result<Option<Census>, (u16, String)>> =
            aside(answer.len(), || serde_json::from_slice(&answer).ok());
        Some((id, answer.and_then(Result::ok).unwrap_or(Some(Census::default()))))
    }
}

impl Connection {
    /// Answers the `PUBSUB` with which the requests at hand go on. The later ones among them share its census.
    pub(super) async fn count_subscribers(
        &mut self,
        name: &str,
        arguments: &[&[u8]],
        requests: &[u8],
    ) {
        let elsewhere = match self.census.take() {
            Some(taken) => taken,
            None => Box::new(self.proposals.take_census(requests).await),
        };
        self.describe_subscribers(name, arguments, &elsewhere);
        self.census = Some(elsewhere);
    }

    /// `PUBSUB`. `arguments` follow the subcommand, and `elsewhere` has the subscriptions at the other nodes.
    pub(super) fn describe_subscribers(
        &mut self,
        name: &str,
        arguments: &[&[u8]],
        elsewhere: &Result<Census, ErrorReply>,
    ) {
        let elsewhere = elsewhere.as_ref().map_err(String::clone);
        match elsewhere.and_then(|it| self.subscribers_reply(name, arguments, it)) {
            Ok(reply) => self.add_replies(reply.bytes),
            Err(error) => self.replies.error(&error),
        }
    }

    fn subscribers_reply(
        &self,
        name: &str,
        arguments: &[&[u8]],
        elsewhere: &Census,
    ) -> Result<RespReplies, ErrorReply> {
        let own = self.proposals.store.subscribers();
        let mut reply = RespReplies::new(self.replies.protocol);

        match (name, arguments) {
            ("PUBSUB|NUMPAT", _) => {
                let others = Vec::from_iter(elsewhere.patterns.iter().map(EncodedTopic::decode));
                reply.integer(own.count_patterns_with(&others) as i64);
            }
            ("PUBSUB|NUMSUB", channels) => {
                reply.array(2 * channels.len());
                for channel in channels {
                    let others = elsewhere.channels.get(&EncodedTopic::new(channel)).unwrap_or(&0);
                    reply.bulk(channel);
                    reply.integer((own.of_channel(channel) + others) as i64);
                }
            }
            (_, [] | [_]) => {
                let others = elsewhere.channels.keys().map(EncodedTopic::decode);
                let channels = BTreeSet::from_iter(others.chain(own.channels()));
                let found = matching(arguments.first().copied(), Vec::from_iter(channels))?;
                if !self.has_room(found.iter().map(|it| it.len()).sum()) {
                    return Err(REPLY_TOO_LONG.into());
                }

                reply.array(found.len());
                found.iter().for_each(|channel| reply.bulk(channel));
            }
            _ => {
                let what = "unknown subcommand or wrong number of arguments for 'CHANNELS'";
                return Err(format!("ERR {what}. Try PUBSUB HELP."));
            }
        }
        Ok(reply)
    }
}
