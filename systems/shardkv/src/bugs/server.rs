//! The wrong code behind the planted bugs of a group's servers.

use stormglass_base::rsm::{Reply, RequestHandler, Route, encode};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::ProposalQueue;
use stormglass_sim::net::rpc::Server;

use super::{Bug, Bugs};
use crate::message::{Freeze, NotServed, Part, StepResult, Write, WriteReply};
use crate::protocol::{Command, Group, Phase, shard_of};
use crate::server::GroupQuery;

/// Keeps the content of shards that are deleted, to be added to snapshots: [`Bug::KeepsTheBytes`].
pub(crate) fn keep_deleted(bugs: Bugs, group: &Group, command: &Command, kept: &mut Vec<u8>) {
    if bugs.has(Bug::KeepsTheBytes)
        && let Command::Delete(delete) = command
        && let Some(Phase::Frozen(content)) = group.slot(delete.shard).map(|slot| &slot.phase)
    {
        kept.extend(encode(content));
    }
}

/// Replaces the handlers of a group's server by wrong ones: [`Bug::ChecksBeforeTheLog`], [`Bug::SendsWithoutTheLog`].
pub(crate) fn replace_handlers(
    bugs: Bugs,
    server: &mut Server,
    handler: &RequestHandler<ProposalQueue>,
    shards: usize,
) {
    if bugs.has(Bug::ChecksBeforeTheLog) {
        let handler = handler.clone();
        server.on(move |_, write: Write| {
            let handler = handler.clone();
            async move { check_and_write(&handler, write, shards).await }
        });
    }
    if bugs.has(Bug::SendsWithoutTheLog) {
        let handler = handler.clone();
        server.on(move |_, freeze: Freeze| {
            let handler = handler.clone();
            async move { read_and_freeze(&handler, freeze).await }
        });
    }
}

/// Checks whether the group serves the key before the write enters the log, instead of when it is applied.
async fn check_and_write(
    handler: &RequestHandler<ProposalQueue>,
    write: Write,
    shards: usize,
) -> Reply<WriteReply> {
    let serves = encode(&GroupQuery::Serves(shard_of(&write.key, shards)));
    match handler.answer::<bool>(Route::Read(serves, ReadProof::Quorum)).await {
        Reply::Done(true) => handler.answer(Route::Log(encode(&Command::Write(write)))).await,
        Reply::Done(false) => Reply::Done(Err(NotServed::WrongGroup)),
        Reply::Elsewhere(leader) => Reply::Elsewhere(leader),
        Reply::Refused | Reply::Unknown => Reply::Refused,
    }
}

/// Answers a freeze with the content that the shard had before the freeze entered the log.
async fn read_and_freeze(handler: &RequestHandler<ProposalQueue>, freeze: Freeze) -> Reply<StepResult<Part>> {
    let content = encode(&GroupQuery::Serving(freeze.shard, freeze.from));
    let before = handler.answer::<Option<Part>>(Route::Read(content, ReadProof::Quorum)).await;
    let reply = handler.answer(Route::Log(encode(&Command::Freeze(freeze)))).await;
    match (reply, before) {
        (Reply::Done(StepResult::Done(_)), Reply::Done(Some(part))) => Reply::Done(StepResult::Done(part)),
        (reply, _) => reply,
    }
}
