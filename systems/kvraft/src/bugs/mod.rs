//! Planted bugs of the store, and the wrong code behind each of them.
//!
//! Four more are in [`raft::bugs`](stormglass_raft::bugs), whose server answers callers and keeps the snapshots:
//! `answers-by-index`, `forgets-waiters`, `waits-for-the-machine` and `snapshot-one-short`.

mod handlers;

use std::time::Duration;

use stormglass_base::known_bugs;
use stormglass_base::rsm::{Client, Numbering, Sessions, WriteError, Written, encode};
use stormglass_raft::message::Index;
use stormglass_raft::server::SnapshotPolicy;
use stormglass_sim::time::Instant;

use crate::message::{Answer, Write, WriteStatus};
use crate::protocol::{State, Store, execute};

pub(super) use handlers::replace_handlers;

known_bugs! {
    /// A planted bug. Each rests on a belief that is plausible and wrong.
    "kvraft" Bug {
        /// Assumption: clients resend only requests that were lost.
        /// In fact they resend every request without an answer.
        /// Needs: a reply is lost, or a request is duplicated.
        ForgetsNumbers = "forgets-numbers",
            breaks "R3 executed_once", caught_by "kvraft/lost_replies";

        /// Assumption: it suffices to look into the session table when a request arrives.
        /// A write that is in the log but not yet applied is not in the table.
        /// Needs: a copy arrives, or the client asks the next leader, before the first copy was applied.
        ChecksAtReceipt = "checks-at-receipt",
            breaks "R3 executed_once", caught_by "kvraft/lost_replies";

        /// Assumption: a write with the same content is a resend.
        /// Two clients may append the same value.
        /// Needs: equal values are appended.
        KnowsByContent = "knows-by-content",
            breaks "linearizable", caught_by "kvraft/equal_writes";

        /// Assumption: a write whose number is not the latest one is new.
        /// A late copy has an older number.
        /// Needs: a copy of a request is late.
        ExecutesPast = "executes-past",
            breaks "R3 executed_once", caught_by "kvraft/late_copies";

        /// Assumption: a session that is not in the table is new.
        /// It may have ended after its write was executed.
        /// Needs: there is room for few sessions, and a client is slow.
        ExpiredIsNew = "expired-is-new",
            breaks "R3 executed_once", caught_by "kvraft/sessions_end";

        /// Assumption: a write that was sent once and found its session ended was not executed.
        /// The network may have delivered a copy before the session ended.
        /// Needs: there is room for few sessions, and requests are duplicated.
        ExpiredIsNotDone = "expired-is-not-done",
            breaks "linearizable", caught_by "kvraft/sessions_end";

        /// Assumption: each server can end idle sessions by its own clock.
        /// Clocks and times of applying differ between servers, and so would their tables.
        /// Needs: no command is applied for a while.
        ExpiresByLocalClock = "expires-by-local-clock",
            breaks "R1 replicas_agree", caught_by "kvraft/sessions_end";

        /// Assumption: the session that was opened first should end first.
        /// It may be the busiest one.
        /// Needs: there is room for few sessions.
        EndsFirstOpened = "ends-first-opened",
            breaks "R6 sessions_are_bounded", caught_by "kvraft/sessions_end";

        /// Assumption: a snapshot needs only the keys and values.
        /// Without the sessions, a restored server cannot recognise a resend.
        /// Needs: a server restarts from a snapshot, or receives one.
        SnapshotWithoutSessions = "snapshot-without-sessions",
            breaks "R4 snapshots_are_whole", caught_by "kvraft/snapshots_carry_sessions";

        /// Assumption: the log stays small without snapshots.
        /// Needs: there are more writes than the log may hold.
        NeverSnapshots = "never-snapshots",
            breaks "the log is kept short", caught_by "kvraft/lab_snapshot_size";

        /// Assumption: a leader has every committed entry, so it can answer reads from its own state.
        /// Another server may have become the leader since.
        /// Needs: a leader is cut off.
        ReadsLocally = "reads-locally",
            breaks "linearizable", caught_by "kvraft/old_leader";

        /// Assumption: a scan can read its range in two halves, each of which is current.
        /// The first half may change before the second is read. The answer then has a later write without an earlier one:
        /// read skew (Berenson et al. 1995, A5A).
        /// Needs: several keys are written during a scan.
        ScansInTwoSnapshots = "scans-in-two-snapshots",
            breaks "R7 scans_see_one_moment", caught_by "kvraft/scans";

        /// Assumption: the leader can compare when the request arrives, and replicate a plain put.
        /// The log may hold another write that is not yet applied.
        /// Needs: two clients compare and set at the same time.
        CasAtReceipt = "cas-at-receipt",
            breaks "R2 answers_are_own", caught_by "kvraft/contended_cas";

        /// Assumption: `ErrWrongLeader` means that the write was not executed.
        /// The next leader may commit an entry of a deposed one.
        /// Needs: a leader is deposed while a client waits, and the client then gives up.
        DeposedIsCertain = "deposed-is-certain",
            breaks "R5 refusals_are_certain", caught_by "kvraft/clients_give_up";

        /// Assumption: a write that was not answered in time has failed.
        /// It may have been executed, or may be later.
        /// Needs: a client gives up.
        TimeoutMeansFailed = "timeout-means-failed",
            breaks "R5 refusals_are_certain", caught_by "kvraft/clients_give_up";

        /// Assumption: the number of a write that failed can be used for the next one.
        /// The write may have been executed.
        /// Needs: a client gives up a write and sends another.
        ReusesNumber = "reuses-number",
            breaks "R2 answers_are_own", caught_by "kvraft/clients_give_up";

        /// Assumption: each message needs a number of its own.
        /// Then servers cannot tell a resend from the next write.
        /// Needs: a reply is lost.
        NumbersMessages = "numbers-messages",
            breaks "linearizable", caught_by "kvraft/lost_replies";

        /// Assumption: a put whose version was refused is not installed.
        /// An earlier message may have installed it, which is why the version no longer matches.
        /// Needs: the reply to a versioned put is lost.
        VersionAfterResend = "version-after-resend",
            breaks "linearizable", caught_by "kvraft/maybe";

        /// Assumption: a refusal by another server than before is certain, because that server has not seen the put.
        /// Each server executes what any leader has accepted.
        /// Needs: the leader changes between a versioned put and its resend.
        DoubtPerServer = "doubt-per-server",
            breaks "linearizable", caught_by "kvraft/maybe";
    } harmless {
        /// The leader answers a copy of an executed write from its session table, without the log. What it has executed is
        /// committed.
        AnswersCopiesAtOnce = "answers-copies-at-once", survives "kvraft/swarm";

        /// A late copy of an old write is answered with *done*, whatever the result was. No client receives this answer,
        /// because a client waits only for its latest write.
        AnswersPast = "answers-past", survives "kvraft/swarm";

        /// Every read goes through the log.
        ReadsThroughLog = "reads-through-log", survives "kvraft/swarm";

        /// Snapshots are taken eight times as often as the policy demands.
        SnapshotsOften = "snapshots-often", survives "kvraft/swarm";
    }
}

/// Changes the numbering of writes that are to be executed once: [`Bug::NumbersMessages`].
pub(super) fn numbering(bugs: Bugs) -> Option<Numbering> {
    bugs.has(Bug::NumbersMessages).then_some(Numbering::Message)
}

/// Returns whether a clerk sends a write again as a new one: [`Bug::ExpiredIsNotDone`].
pub(super) fn repeats(bugs: Bugs, written: &Result<Written<Answer>, WriteError>) -> bool {
    bugs.has(Bug::ExpiredIsNotDone) && *written == Err(WriteError::Expired)
}

/// Changes what a clerk concludes from the result of a versioned put: [`Bug::VersionAfterResend`],
/// [`Bug::DoubtPerServer`], [`Bug::TimeoutMeansFailed`].
pub(super) fn put_at(
    bugs: Bugs,
    written: Result<Written<Answer>, WriteError>,
    leader_changed: bool,
) -> Result<Written<Answer>, WriteError> {
    let certain = bugs.has(Bug::VersionAfterResend) || bugs.has(Bug::DoubtPerServer) && leader_changed;
    match written {
        Ok(Written { result, .. }) if certain => Ok(Written { result, doubt: false }),
        Err(_) if bugs.has(Bug::TimeoutMeansFailed) => Err(WriteError::NotDone),
        written => written,
    }
}

/// Changes what a clerk concludes from the result of a write that is executed once: [`Bug::ReusesNumber`],
/// [`Bug::TimeoutMeansFailed`].
pub(super) fn write_once(
    bugs: Bugs,
    written: Result<Answer, WriteError>,
    client: &mut Client,
) -> Result<Answer, WriteError> {
    if written != Err(WriteError::Unknown) {
        return written;
    }
    if bugs.has(Bug::ReusesNumber) {
        client.number -= 1;
    }
    if bugs.has(Bug::TimeoutMeansFailed) { Err(WriteError::NotDone) } else { written }
}

/// Changes the snapshot policy: [`Bug::NeverSnapshots`], [`Bug::SnapshotsOften`].
pub(super) fn snapshot_policy(bugs: Bugs, policy: SnapshotPolicy) -> Option<SnapshotPolicy> {
    if bugs.has(Bug::NeverSnapshots) {
        return Some(SnapshotPolicy::default());
    }
    let SnapshotPolicy { entries, bytes } = policy;
    let often =
        || SnapshotPolicy { entries: entries.map(|most| most / 8), bytes: bytes.map(|most| most / 8) };
    bugs.has(Bug::SnapshotsOften).then(often)
}

/// Leaves the sessions out of a snapshot: [`Bug::SnapshotWithoutSessions`].
pub(super) fn snapshot(bugs: Bugs, state: &State) -> Option<Vec<u8>> {
    let without = || encode(&State { sessions: Sessions::default(), ..state.clone() });
    bugs.has(Bug::SnapshotWithoutSessions).then(without)
}

/// Ends all sessions after 300 ms without a command: [`Bug::ExpiresByLocalClock`].
pub(super) fn expire_sessions(bugs: Bugs, store: &mut Store, active: Instant) {
    if bugs.has(Bug::ExpiresByLocalClock) && active.elapsed() > Duration::from_millis(300) {
        store.forget_sessions();
    }
}

/// Ends the sessions with the lowest ids until there is room for another: [`Bug::EndsFirstOpened`].
pub(super) fn end_sessions(bugs: Bugs, State { sessions, room, .. }: &mut State) -> Vec<u64> {
    let mut ended = Vec::new();
    while bugs.has(Bug::EndsFirstOpened) && sessions.len() >= *room {
        let first = sessions.iter().map(|(id, _)| id).next();
        ended.extend(first.into_iter().filter(|first| sessions.end(*first).is_some()));
    }
    ended
}

/// Executes or answers a write that the session table should stop: [`Bug::ExpiredIsNew`], [`Bug::ForgetsNumbers`],
/// [`Bug::ChecksAtReceipt`], [`Bug::ExecutesPast`], [`Bug::AnswersPast`].
pub(super) fn write(
    bugs: Bugs,
    State { map, sessions, room, .. }: &mut State,
    index: Index,
    Write { by, key, action }: &Write,
) -> Option<(Option<Answer>, WriteStatus<Answer>)> {
    if bugs.has(Bug::ExpiredIsNew) && sessions.get(by.session).is_none() {
        sessions.open(by.session, index, *room);
    }
    let latest = sessions.get(by.session).map_or(0, |session| session.number);
    let again = by.number == latest && (bugs.has(Bug::ForgetsNumbers) || bugs.has(Bug::ChecksAtReceipt))
        || by.number < latest && (bugs.has(Bug::ForgetsNumbers) || bugs.has(Bug::ExecutesPast));
    if again {
        let answer = execute(map, key.clone(), action.clone(), bugs);
        return Some((Some(answer), WriteStatus::Done(answer)));
    }
    if bugs.has(Bug::AnswersPast) && by.number < latest {
        // Marks the session as used.
        _ = sessions.once(*by, index, Answer::default);
        return Some((None, WriteStatus::Done(Answer::Done)));
    }
    None
}

/// Returns whether an append is taken for a resend: [`Bug::KnowsByContent`].
pub(super) fn is_taken_for_resend(bugs: Bugs, value: &str, appended: &str) -> bool {
    bugs.has(Bug::KnowsByContent) && value.ends_with(appended)
}
