//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "quorum" Bug {
        /// Assumption: a read changes nothing, so it need not write.
        /// Needs: a write that has reached a part of the replicas, and two reads.
        NeverWritesBack = "never-writes-back", breaks "linearizable", caught_by "quorum/partial_write";

        /// Assumption: half of the replicas is enough.
        /// Needs: an odd number of replicas.
        StoresAtHalf = "stores-at-half", breaks "linearizable", caught_by "quorum/registers";

        /// Assumption: the latest timestamp of a quorum is the latest of all.
        /// Needs: a client that gives up a write, and writes again.
        ForgetsOwnWrites = "forgets-own-writes",
            breaks "Q1 timestamps_are_unique", caught_by "quorum/registers";

        /// Assumption: a replica keeps what it receives last.
        /// Needs: two writes at the same time, or a late message.
        StoresAlways = "stores-always", breaks "Q2 replicas_keep_the_latest", caught_by "quorum/registers";

        /// Assumption: the disk will have it soon.
        /// Needs: a power loss after a reply.
        AnswersBeforeFsync = "answers-before-fsync",
            breaks "Q6 replies_survive_crashes", caught_by "quorum/registers";

        /// Assumption: clients of the former configuration will soon know the new one.
        /// Needs: a client that writes during the change.
        ServesSealed = "serves-sealed", breaks "linearizable", caught_by "quorum/reconfiguration";

        /// Assumption: a new replica can begin empty, since clients write the registers again.
        /// Needs: a change to new replicas.
        InstallsEmpty = "installs-empty", breaks "linearizable", caught_by "quorum/reconfiguration";

        /// Assumption: a change that arrives is a new one.
        /// Needs: the same changes from two replicas at once.
        AppliesAgain = "applies-again",
            breaks "Q3 objects_follow_from_their_changes", caught_by "quorum/objects";

        /// Assumption: the new value replaces the old one by itself.
        /// Needs: two writes.
        KeepsOverwritten = "keeps-overwritten",
            breaks "Q3 objects_follow_from_their_changes", caught_by "quorum/objects";

        /// Assumption: the union of two sets has all that is in them. But what one of them has removed comes back.
        /// Needs: a replica that gets a whole state.
        IgnoresRemovals = "ignores-removals",
            breaks "Q3 objects_follow_from_their_changes", caught_by "quorum/objects";

        /// Assumption: the others have received what is no longer kept for them.
        /// Needs: a replica that was cut off for a long time.
        ForgetsMissing = "forgets-missing",
            breaks "Q3 objects_follow_from_their_changes", caught_by "quorum/objects";

        /// Assumption: a replica can have the same number as before, although it has lost its disk.
        /// Needs: a lost disk, and changes that others still have.
        ReusesNumber = "reuses-number",
            breaks "Q3 objects_follow_from_their_changes", caught_by "quorum/objects";

        /// Assumption: a client that repeats a request has had no reply, so nothing has happened.
        /// Needs: a lost reply.
        ExecutesAgain = "executes-again",
            breaks "Q4 requests_are_executed_once", caught_by "quorum/objects";

        /// Assumption: all replicas know the same, soon enough.
        /// Needs: a client that asks another replica.
        IgnoresSessions = "ignores-sessions", breaks "Q5 sessions_go_forward", caught_by "quorum/objects";
    }
    harmless {
        /// Each read writes back what it returns, also if the whole quorum has it.
        AlwaysWritesBack = "always-writes-back", survives "quorum/registers";
    }
}
