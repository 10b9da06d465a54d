//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "twopc" Bug {
        /// Assumption: the promise will reach the disk soon enough after the vote.
        /// Needs: a power loss of a participant between its vote and the fsync.
        VotesBeforeForce = "votes-before-force",
            breaks "T3 promises_survive_crashes", caught_by "twopc/power_loss";

        /// Assumption: the decision will reach the disk soon enough after the first participant hears of it.
        /// But the restarted coordinator presumes that the transaction was aborted.
        /// Needs: a power loss of a coordinator before the fsync.
        CommitsBeforeForce = "commits-before-force",
            breaks "AC1 participants_follow_the_decision", caught_by "twopc/power_loss";

        /// Assumption: once a participant has voted, the commit is as good as durable there.
        /// But the coordinator forgets a commit that all have acknowledged, and then presumes an abort.
        /// Needs: a power loss of a participant between its acknowledgement and the fsync.
        AcknowledgesBeforeForce = "acknowledges-before-force",
            breaks "AC1 participants_follow_the_decision", caught_by "twopc/power_loss";

        /// Assumption: a coordinator that does not answer has not decided, so a prepared participant may abort.
        /// Needs: a coordinator that stops between the votes and the delivery of its decision.
        DecidesAlone = "decides-alone",
            breaks "T2 promises_are_kept", caught_by "twopc/blocked";

        /// Assumption: the lists that recovery reads are consistent, so all of them can be served.
        /// But those that a transaction in doubt appends to must stay locked.
        /// Needs: a crash of a participant between its vote and the decision.
        ForgetsLocksInDoubt = "forgets-locks-in-doubt",
            breaks "T1 locks_exclude", caught_by "twopc/power_loss";

        /// Assumption: a lock is needed only during the step for which it was taken.
        /// Needs: a transaction that writes what another has read.
        ReleasesReadLocks = "releases-read-locks",
            breaks "T1 locks_exclude", caught_by "twopc/contention";

        /// Assumption: a transaction that holds the lock to read may also write.
        /// Needs: two transactions that read a key and then write it.
        UpgradesWithoutLooking = "upgrades-without-looking",
            breaks "T1 locks_exclude", caught_by "twopc/contention";

        /// Assumption: the next step of an aborted transaction begins a new one.
        /// But its coordinator believes that the earlier steps are done, too.
        /// Needs: a transaction that an older one aborts between two steps at one participant.
        ContinuesAborted = "continues-aborted",
            breaks "serializable", caught_by "twopc/contention";

        /// Assumption: each message with a step is a new step.
        /// Needs: a duplicated message, or a lost reply.
        ExecutesResends = "executes-resends",
            breaks "serializable", caught_by "twopc/swarm";

        /// Assumption: a participant that knows nothing of a transaction has nothing against it.
        /// But it may have lost the steps in a crash, or aborted them for an older transaction.
        /// Needs: either of these before the vote.
        VotesForTheUnknown = "votes-for-the-unknown",
            breaks "serializable", caught_by "twopc/contention";

        /// Assumption: a participant that does not vote in time can be informed later.
        /// Needs: a participant that is down or cut off during the vote.
        CountsSilenceAsYes = "counts-silence-as-yes",
            breaks "AC3 commits_have_all_votes", caught_by "twopc/power_loss";

        /// Assumption: one acknowledgement shows that the decision is out.
        /// But another participant may ask for it later, and is told to abort.
        /// Needs: a participant that does not receive the decision at first.
        ForgetsAfterFirstAck = "forgets-after-first-ack",
            breaks "AC1 participants_follow_the_decision", caught_by "twopc/swarm";

        /// Assumption: a transaction without a commit record is aborted. But it may not be decided yet.
        /// Needs: a participant that asks while the votes are collected.
        PresumesTooEarly = "presumes-too-early",
            breaks "AC2 decisions_are_final", caught_by "twopc/swarm";

        /// Assumption: commit records are there for the participants only.
        /// But a client whose reply was lost asks the restarted coordinator, too.
        /// Needs: a coordinator that crashes between its decision and the reply.
        ForgetsClients = "forgets-clients",
            breaks "serializable", caught_by "twopc/power_loss";

        /// Assumption: coordinators deliver each decision, so participants need not ask.
        /// But an abort is sent once, and not at all by a coordinator that crashed before it decided.
        /// Needs: a lost abort, or a coordinator that crashes after the votes. No safety property is violated.
        NeverInquires = "never-inquires",
            breaks "live", caught_by "twopc/swarm";

        /// Assumption: a server with an empty directory is new.
        /// Needs: a server that restarts without its directory.
        StartsEmpty = "starts-empty", breaks "T3 promises_survive_crashes", caught_by "twopc/lost_directory";
    } harmless {
        /// Participants where a transaction has only read promise to commit like the others.
        PreparesReaders = "prepares-readers", survives "twopc/swarm";
    }
}
