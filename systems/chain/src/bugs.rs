//! The planted bugs.

use stormglass_base::known_bugs;

use crate::protocol::{Answer, Server};

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "chain" Bug {
        /// Assumption: the head orders the updates, so what it has accepted is done.
        /// Needs: a head that fails before its successor has the update.
        AnswersFromHead = "answers-from-head",
            breaks "H3 replies_are_committed", caught_by "chain/swarm";

        /// Assumption: a successor has what the former one had. But the failed server may not have passed on all of it.
        /// Needs: a middle server that fails while updates are in process.
        AssumesReceived = "assumes-received",
            breaks "H1 updates_propagate", caught_by "chain/failures";

        /// Assumption: only a failed tail is removed, so the one that runs may answer.
        /// Needs: a tail that is cut off from the master, but not from its clients.
        IgnoresLease = "ignores-lease",
            breaks "H5 only_members_answer", caught_by "chain/cut_off_tail";

        /// Assumption: a server that has not been heard of for half a second is down.
        /// Needs: a tail that is cut off from the master, but not from its clients.
        SuspectsEarly = "suspects-early",
            breaks "H5 only_members_answer", caught_by "chain/cut_off_tail";

        /// Assumption: a lease begins when the server learns of it. But the master counts from the heartbeat.
        /// Needs: a slow reply of the master, before the tail is cut off from it.
        LeasesFromReply = "leases-from-reply",
            breaks "H5 only_members_answer", caught_by "chain/cut_off_tail";

        /// Assumption: a server has all updates when it joins, because it has copied them before.
        /// Needs: updates between the copy and the change of the chain.
        AnswersTooSoon = "answers-too-soon",
            breaks "H6 queries_see_the_last_commit", caught_by "chain/failures";

        /// Assumption: the last version of an object is its value. But it may never be committed, and the tail does not
        /// have it yet.
        /// Needs: a query at another server while an update is in process.
        ReadsNewest = "reads-newest",
            breaks "H6 queries_see_the_last_commit", caught_by "chain/swarm";

        /// Assumption: a version is committed when its acknowledgement arrives. But the tail has committed it before.
        /// Needs: a query at another server while the acknowledgement is in flight.
        ReadsClean = "reads-clean",
            breaks "H6 queries_see_the_last_commit", caught_by "chain/swarm";

        /// Assumption: an update that the successor has is safe. But the successor may fail before it passes it on.
        /// Needs: an update that is in flight to the tail.
        CommitsWhenForwarded = "commits-when-forwarded",
            breaks "H1 updates_propagate", caught_by "chain/swarm";

        /// Assumption: an acknowledgement is for all that was sent. But later updates are still in process.
        /// Needs: two updates at once.
        ClearsAll = "clears-all",
            breaks "H1 updates_propagate", caught_by "chain/swarm";

        /// Assumption: messages come from the predecessor. But it may have been removed without knowing it.
        /// Needs: a server that is cut off from the master, and has updates that its successor lacks.
        IgnoresEpochs = "ignores-epochs",
            breaks "H4 commits_are_kept", caught_by "chain/cut_off_head";

        /// Assumption: an update that is committed was answered, so its client does not send it again.
        /// Needs: a lost reply.
        ExecutesResends = "executes-resends",
            breaks "H7 executed_once", caught_by "chain/swarm";

        /// Assumption: a new tail needs the objects. But it may become the head, and then needs to know which updates are
        /// repeated.
        /// Needs: a server that joins.
        ForgetsClients = "forgets-clients",
            breaks "H4 commits_are_kept", caught_by "chain/failures";

        /// Assumption: updates that a server had when it was removed are still in flight.
        /// But the others have given their numbers to other updates.
        /// Needs: a removed head that joins again.
        KeepsUpdates = "keeps-updates",
            breaks "H1 updates_propagate", caught_by "chain/swarm";

        /// Assumption: the disk will have the update soon enough after the successor has it.
        /// Needs: a power loss before the fsync.
        ForwardsBeforeForce = "forwards-before-force",
            breaks "H4 commits_are_kept", caught_by "chain/failures";

        /// Assumption: the disk will have the new chain soon enough after the servers know it.
        /// But the restarted master gives the same epoch to another chain.
        /// Needs: a power loss of the master before the fsync.
        AnnouncesBeforeForce = "announces-before-force",
            breaks "H8 one_chain_per_epoch", caught_by "chain/failures";

        /// Assumption: one of the servers is left, so the chain can continue.
        /// But it may be the new tail, which does not have all updates yet.
        /// Needs: a chain of which all but the new tail are silent.
        TrustsNewTail = "trusts-new-tail",
            breaks "H8 one_chain_per_epoch", caught_by "chain/failures";

        /// Assumption: an acknowledgement arrives. No safety property is violated: clients wait for replies.
        /// Needs: a lost message, and no later update whose acknowledgement is for both.
        AcknowledgesOnce = "acknowledges-once",
            breaks "live", caught_by "chain/lost_messages";

        /// Assumption: a server with an empty directory is new.
        /// Needs: a chain whose only server restarts without its directory.
        StartsEmpty = "starts-empty", breaks "H4 commits_are_kept", caught_by "chain/lost_directory";
    } harmless {
        /// Servers ask the tail for the version of each object, also if no update is in process.
        AlwaysAsks = "always-asks", survives "chain/swarm";
    }
}

/// Returns the wrong answer to a query for an object with a version in process.
pub(super) fn dirty_read(server: &Server, bugs: Bugs, key: &str) -> Option<Answer> {
    if bugs.has(Bug::ReadsNewest) {
        return Some(Answer::Value(server.newest(key)));
    }
    bugs.has(Bug::ReadsClean).then(|| Answer::Value(server.clean(key)))
}
