//! The network between openraft's nodes. Requests and replies are encoded with postcard.

use std::io::{self, Cursor};

use openraft::alias::{LogIdOf, SnapshotOf, VoteOf};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendError, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, OptionalSend, Raft, RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use super::Types;
use super::store::Machine;
use crate::connections::{Connection, Connections};
use crate::link;

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
}

/// The answer to an AppendEntries, as openraft's network returns it.
type AppendAnswer = Result<Option<LogIdOf<Types>>, AppendError<Types>>;

/// An [`AppendAnswer`] in a form that serde can encode.
#[derive(Serialize, Deserialize)]
enum Appended {
    UpTo(Option<LogIdOf<Types>>),
    Conflict(LogIdOf<Types>),
    HigherVote(VoteOf<Types>),
}

impl Appended {
    fn of(answer: AppendAnswer) -> Appended {
        match answer {
            Ok(last) => Appended::UpTo(last),
            // The hint only shortens the search for a common entry. No log diverges here.
            Err(AppendError::Conflict { log_id, hint: _ }) => Appended::Conflict(log_id),
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote),
        }
    }

    fn into_answer(self) -> AppendAnswer {
        match self {
            Appended::UpTo(last) => Ok(last),
            Appended::Conflict(log_id) => Err(AppendError::Conflict { log_id, hint: None }),
            Appended::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        }
    }
}

impl RaftNetworkFactory<Types> for Connections {
    type Network = Connection;

    async fn new_client(&mut self, to: u64, _: &BasicNode) -> Connection {
        self.to(to)
    }
}

async fn ask<T: DeserializeOwned>(connection: &mut Connection, request: &Request) -> io::Result<T> {
    let answer = connection.ask(postcard::to_vec(request).map_err(io::Error::other)?).await?;
    postcard::from_bytes(&answer).map_err(io::Error::other)
}

fn unreachable(error: io::Error) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&error))
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = Cursor<Vec<u8>>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendAnswer, RPCError<Types>> {
        let answer: Appended = ask(self, &Request::Append(rpc)).await.map_err(unreachable)?;
        Ok(answer.into_answer())
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        ask(self, &Request::Vote(rpc)).await.map_err(unreachable)
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, Cursor<Vec<u8>>>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let error = io::Error::other("no snapshot is taken here");
        Err(StreamingError::Unreachable(Unreachable::new(&error)))
    }
}

/// Answers requests from the other nodes. After an error the reply is empty, which no node can
/// decode.
pub(super) async fn serve(listener: TcpListener, raft: Raft<Types, Machine>) {
    let answer = move |request: Vec<u8>| {
        let raft = raft.clone();
        async move {
            let answer = match postcard::from_bytes(&request) {
                Ok(Request::Append(rpc)) => {
                    let answer = raft.append_entries(rpc).await.ok().map(Appended::of);
                    answer.and_then(|answer| postcard::to_vec(&answer).ok())
                }
                Ok(Request::Vote(rpc)) => {
                    let answer = raft.vote(rpc).await.ok();
                    answer.and_then(|answer| postcard::to_vec(&answer).ok())
                }
                Err(_) => None,
            };
            answer.unwrap_or_default()
        }
    };
    link::serve(listener, answer).await;
}
