//! The part of a group's server that follows a controller. The leader of the group adopts one configuration
//! after the other, and sends the shards that other groups are to serve.
//!
//! All shards are sent concurrently, so that a group that is down does not delay the others. The receiver
//! serves each shard as soon as it has it, and the sender then deletes its copy. A new leader finds in the
//! replicated state what remains to be done, and repeats it if necessary.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use serde::de::DeserializeOwned;
use stormglass_base::retry::{Backoff, Retry, Tries};
use stormglass_base::rsm::{CallOutcome, Client, decode, encode};
use stormglass_raft::protocol::ReadProof;
use stormglass_raft::server::ProposalQueue;
use stormglass_sim::task::JoinSet;
use stormglass_sim::time::{Instant, sleep};
use stormglass_sim::{reachable, sometimes};

use super::group::GroupQuery;
use super::{Error, GroupConfig};
use crate::bugs::{self, Bug};
use crate::message::{Config, ControllerId, Delete, Install, Num, Part, Poll, Received, Shard, StepResult};
use crate::protocol::{Command, Outgoing, Progress};

/// Follows the controller. Returns only if the controller's number of shards is another one, and never in a
/// group without a controller.
pub(super) async fn follow(group: GroupConfig, raft: ProposalQueue) -> Error {
    if group.controller.is_empty() {
        return std::future::pending().await;
    }
    let mut controller = Client::new(group.controller.clone());
    let (in_progress, silent_since, has_met_stranger) = Default::default();
    let mover = Rc::new(Mover { group, raft, in_progress, silent_since, has_met_stranger });
    let mut moves = JoinSet::new();
    loop {
        match mover.round(&mut controller, &mut moves).await {
            Ok(true) => {}
            Ok(false) => sleep(mover.group.poll).await,
            Err(error) => return error,
        }
    }
}

struct Mover {
    group: GroupConfig,
    raft: ProposalQueue,
    /// The transfers in progress.
    in_progress: RefCell<BTreeSet<(Shard, Num)>>,
    /// When the controller stopped answering, and whether that was logged.
    silent_since: Cell<Option<(Instant, bool)>>,
    /// Whether the last answer came from a controller other than the group's own, so that this is logged only once.
    has_met_stranger: Cell<bool>,
}

/// The time after which a controller that does not answer is logged.
const SILENCE_LIMIT: Duration = Duration::from_secs(2);

impl Mover {
    /// Does one round of work. Returns whether the next round should follow at once.
    async fn round(self: &Rc<Self>, controller: &mut Client, moves: &mut JoinSet<()>) -> Result<bool, Error> {
        if !self.raft.leads() {
            return Ok(false);
        }
        while moves.try_join_next().is_some() {}
        let Some(progress) = self.query::<Progress>(&GroupQuery::Progress).await else { return Ok(false) };
        self.send_all(progress.outgoing, moves).await;
        if !progress.settled && !self.group.bugs.has(Bug::AdoptsBeforeSettled) {
            return Ok(false);
        }
        let poll = Poll { gid: self.group.gid, num: progress.num + 1, follows: progress.controller };
        let outcome = controller.call(&poll, self.group.patience).await;
        self.log_silence(matches!(outcome, CallOutcome::Done(_)));
        let CallOutcome::Done((id, config)) = outcome else { return Ok(false) };
        let (ours, theirs) = (self.group.shards, config.shards.len());
        if ours != theirs {
            return Err(Error::Shards { ours, theirs });
        }
        let Some(is_own) = self.is_own_controller(&poll, id, &config).await else { return Ok(false) };
        if !self.has_met_stranger.replace(!is_own) && !is_own {
            tracing::warn!(
                "group {} does not follow the controller at {} (--controller), which lacks its configuration {}: start \
                 the controller with the directory that it had",
                poll.gid,
                self.group.controller.join(","),
                progress.num
            );
        }
        Ok(is_own && config.num == poll.num && self.adopt(config).await)
    }

    /// Returns whether the answer to a poll is from the group's own controller, with its history intact. The group binds
    /// itself to the first controller that has a configuration. Returns `None` if this server no longer leads.
    async fn is_own_controller(&self, poll: &Poll, id: ControllerId, answer: &Config) -> Option<bool> {
        if self.group.bugs.has(Bug::FollowsAnyController) {
            return Some(true);
        }
        let is_known = poll.follows.as_ref().map(|known| known.is_same(&id));
        if is_known == Some(false) {
            return Some(false);
        }
        // This is the usual answer, and needs no further read.
        if answer.num + 1 == poll.num && (is_known.is_some() || answer.num == 0) {
            return Some(true);
        }
        // An old copy of the controller's directory has the right identity, but may have continued in another way.
        let own = self.query::<Config>(&GroupQuery::Config).await?;
        if own != *answer && !own.leads_to(answer) {
            return Some(false);
        }
        match is_known {
            Some(_) => Some(true),
            None => decode(&self.raft.submit(encode(&Command::Follow(id))).await.ok()?).ok(),
        }
    }

    /// Starts to send the shards that other groups are to serve.
    async fn send_all(self: &Rc<Self>, outgoing: Vec<Outgoing>, moves: &mut JoinSet<()>) {
        if self.group.bugs.has(Bug::HandsOverInRounds) {
            join_all(outgoing.into_iter().map(|outgoing| self.send(outgoing))).await;
            return;
        }
        for outgoing in outgoing {
            self.start_sending(outgoing, moves);
        }
    }

    /// Starts to send a shard, unless a transfer is in progress.
    fn start_sending(self: &Rc<Self>, outgoing: Outgoing, moves: &mut JoinSet<()>) {
        let this = (outgoing.shard, outgoing.num);
        if !self.in_progress.borrow_mut().insert(this) {
            return;
        }
        let mover = self.clone();
        moves.spawn(async move {
            mover.send(outgoing).await;
            mover.in_progress.borrow_mut().remove(&this);
        });
    }

    /// Logs once that the controller does not answer, and once that it answers again.
    fn log_silence(&self, answers: bool) {
        let (gid, addresses) = (self.group.gid, || self.group.controller.join(","));
        let silent_since = match self.silent_since.get() {
            Some((_, true)) if answers => {
                tracing::warn!("the controller at {} answers again", addresses());
                None
            }
            _ if answers => None,
            None => Some((Instant::now(), false)),
            Some((since, false)) if since.elapsed() >= SILENCE_LIMIT => {
                tracing::warn!(
                    "no controller answers at {} (--controller): group {gid} cannot follow changes of the configuration",
                    addresses()
                );
                Some((since, true))
            }
            same => same,
        };
        self.silent_since.set(silent_since);
    }

    /// Adopts the next configuration. Returns whether the group did so.
    async fn adopt(&self, config: Config) -> bool {
        let adopted = self.raft.submit(encode(&Command::Adopt(config))).await;
        let adopted = adopted.ok().and_then(|bytes| decode(&bytes).ok()).unwrap_or(false);
        sometimes!(adopted, "shardkv: a group took up a configuration");
        adopted
    }

    /// Reads the leader's state. Its lease is proof enough: if the server is no longer the leader, the state
    /// is old, and so are the configuration numbers of all steps that follow from it.
    async fn query<T: DeserializeOwned>(&self, query: &GroupQuery) -> Option<T> {
        decode(&self.raft.read(encode(query), ReadProof::Lease).await.ok()?).ok()
    }

    /// Sends one shard until the new group has it or this server is no longer the leader.
    async fn send(&self, outgoing: Outgoing) {
        let Outgoing { shard, num, to } = outgoing;
        if to.is_empty() {
            return;
        }
        let Some(last) = self.send_parts(shard, num, &to).await else { return };
        reachable!("shardkv: a shard was handed over");
        // If this fails, the next leader does it.
        self.delete(shard, num).await;
        if self.group.bugs.has(Bug::InstallsAgain) {
            _ = Client::new(to).call(&last, self.group.patience).await;
        }
    }

    /// Deletes a shard of this group.
    async fn delete(&self, shard: Shard, num: Num) {
        _ = self.raft.submit(encode(&Command::Delete(Delete { shard, num }))).await;
    }

    /// Sends a shard part by part until the new group has it, and returns the last message. Returns `None` if
    /// this server is no longer the leader.
    async fn send_parts(&self, shard: Shard, num: Num, to: &[String]) -> Option<Install> {
        let (bugs, timeout) = (self.group.bugs, self.group.patience);
        let backoff = Backoff { first: timeout / 25, most: timeout / 4 };
        let retry = Retry { reply: timeout, backoff, patience: None };
        let mut servers = Client::new(to.to_vec());
        let (mut tries, mut from, mut failures) = (Tries::start(retry), 0, 0);
        loop {
            let install = Install { shard, num, part: self.next_part(shard, num, from).await? };
            let timeout = bugs::transfer_timeout(bugs, &tries).unwrap_or_else(|| tries.longer());
            match servers.call(&install, timeout).await {
                CallOutcome::Done(
                    StepResult::Done(Received::Whole) | StepResult::Stale | StepResult::Gone,
                ) => return Some(install),
                CallOutcome::Done(StepResult::Done(Received::Until(until))) => {
                    let is_progress = until > from;
                    from = until;
                    if is_progress {
                        tries = Tries::start(retry);
                        continue;
                    }
                }
                CallOutcome::Done(StepResult::Never) | CallOutcome::Refused | CallOutcome::Silence => {}
            }
            failures += 1;
            if bugs.has(Bug::HandsOverInRounds) && failures > to.len() {
                return None;
            }
            tries.pause().await;
        }
    }

    /// Returns the part of a frozen shard that begins at `from`.
    async fn next_part(&self, shard: Shard, num: Num, from: u64) -> Option<Part> {
        let part = self.query::<Option<Part>>(&GroupQuery::Frozen(shard, num, from)).await??;
        if self.group.bugs.has(Bug::DeletesFirst) {
            self.delete(shard, num).await;
        }
        Some(part)
    }
}
