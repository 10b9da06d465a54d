//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "paxos" Bug {
        /// Assumption: what an acceptor has promised or accepted will reach the disk soon enough after its answer.
        /// Needs: a power loss of an acceptor between its answer and the fsync.
        AnswersBeforeForce = "answers-before-force",
            breaks "A9 acceptors_remember", caught_by "paxos/power_loss";

        /// Assumption: a ballot needs to be durable only when it is promised by others.
        /// But a restarted server then uses it again, with other values.
        /// Needs: a power loss of a server that has just begun to campaign.
        PreparesBeforeForce = "prepares-before-force",
            breaks "A9 acceptors_remember", caught_by "paxos/power_loss";

        /// Assumption: all reports of one slot have the same value, so the last one can be taken.
        /// But only that of the highest ballot may be decided.
        /// Needs: two leaders that fail before their proposals for one slot are decided.
        TakesLastReport = "takes-last-report",
            breaks "A4 proposals_are_safe", caught_by "paxos/old_leader";

        /// Assumption: acceptors that have promised a ballot, and reported what they accepted, need not accept it again.
        /// But acceptances in different ballots do not add up to a majority.
        /// Needs: a leader that fails before its proposal is decided.
        CountsPromises = "counts-promises",
            breaks "A1 decisions_agree", caught_by "paxos/old_leader";

        /// Assumption: a promise matters only in slots where the acceptor has accepted something.
        /// But a new leader has concluded from it that nothing can be decided in the others.
        /// Needs: a deposed leader that still proposes.
        PromisesSlotBySlot = "promises-slot-by-slot",
            breaks "A3 acceptors_keep_promises", caught_by "paxos/old_leader";

        /// Assumption: half of the servers are enough, rounded up.
        /// But two halves of an even number need not have a server in common.
        /// Needs: four servers.
        HalfIsEnough = "half-is-enough",
            breaks "A1 decisions_agree", caught_by "paxos/swarm";

        /// Assumption: what an acceptor has accepted in a decided slot is the decision.
        /// But it may be the value of an older ballot.
        /// Needs: a server that is cut off while another value is decided.
        LearnsOldValues = "learns-old-values",
            breaks "A1 decisions_agree", caught_by "paxos/old_leader";

        /// Assumption: an acceptor needs to report only what is in its log.
        /// But a leader that lacks the slots in its snapshot fills them again.
        /// Needs: a server that lags behind and becomes the leader.
        PromisesWithoutSnapshot = "promises-without-snapshot",
            breaks "A10 promises_are_complete", caught_by "paxos/catch_up";

        /// Assumption: a new leader has nothing to propose in slots that no acceptor has reported.
        /// But later slots can be executed only after them.
        /// Needs: a leader that fails when an acceptor has received a proposal, but not the one before.
        LeavesGaps = "leaves-gaps",
            breaks "live", caught_by "paxos/old_leader";

        /// Assumption: a server never knows fewer decisions than it once did. But a restarted one learns them again.
        /// Needs: a follower that restarts after the leader has changed.
        ExpectsProgress = "expects-progress",
            breaks "live", caught_by "paxos/rolling_restart";

        /// Assumption: the caller whose slot is decided waits for that decision.
        /// But another leader may have proposed another value there.
        /// Needs: a leader that is deposed while callers wait.
        AnswersBySlot = "answers-by-slot",
            breaks "A7 results_are_own", caught_by "paxos/old_leader";

        /// Assumption: a leader that is replaced can refuse the commands that wait for it.
        /// But the next leader may decide on them.
        /// Needs: a leader that is replaced while callers wait, and a client that then gives up.
        RefusesWhenReplaced = "refuses-when-replaced",
            breaks "R5 refusals_are_certain", caught_by "paxos/old_leader";

        /// Assumption: a leader would know if there were another one.
        /// Needs: a leader that is cut off or paused.
        ReadsAtOnce = "reads-at-once",
            breaks "A8 reads_are_current", caught_by "paxos/old_leader";

        /// Assumption: a leader knows all decisions once a majority has promised.
        /// But it must first finish what earlier leaders have proposed.
        /// Needs: a read right after a change of the leader.
        ReadsTooEarly = "reads-too-early",
            breaks "A8 reads_are_current", caught_by "paxos/old_leader";

        /// Assumption: a lease lasts equally long on all clocks.
        /// Needs: clocks that drift apart, and a leader that is cut off.
        IgnoresDrift = "ignores-drift",
            breaks "A8 reads_are_current", caught_by "paxos/lease";

        /// Assumption: a lease begins when the leader learns of it. But the others count from the leader's message.
        /// Needs: slow answers, the last of which arrive when the leader's own messages are lost already.
        LeasesFromReply = "leases-from-reply",
            breaks "A8 reads_are_current", caught_by "paxos/lease";

        /// Assumption: a restarted acceptor knows all that matters from its disk.
        /// But the lease that it has granted is not there.
        /// Needs: a leader that is cut off from acceptors that restart.
        ForgetsLeases = "forgets-leases",
            breaks "A8 reads_are_current", caught_by "paxos/lease";

        /// Assumption: a leader that does not hear from the others should keep trying.
        /// But its heartbeats keep others from leading.
        /// Needs: a network that loses messages to the leader, and not those from it.
        NeverResigns = "never-resigns",
            breaks "live", caught_by "paxos/old_leader";

        /// Assumption: the sooner a server tries again to lead, the sooner there is a leader.
        /// But each attempt ends those of the others.
        /// Needs: several servers that want to lead.
        RetriesAtOnce = "retries-at-once",
            breaks "live", caught_by "paxos/duel";
    } harmless {
        /// A server that wants to lead asks for all slots, also for those whose decisions it knows.
        AsksForEverything = "asks-for-everything", survives "paxos/swarm";
    }
}
