//! The planted bugs.

use stormglass_base::known_bugs;
use stormglass_base::lease::LeaseBug;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "spanner" Bug {
        /// Assumption: a replicated decision can be shown at once.
        /// Needs: a transaction that begins after the end of another one, at a leader whose clock is behind.
        SkipsCommitWait = "skips-commit-wait",
            breaks "S6 timestamps_follow_real_time", caught_by "spanner/clocks";

        /// Assumption: any time in the interval is the present.
        /// Needs: a coordinator whose clock is behind.
        CommitsAtEarliest = "commits-at-earliest",
            breaks "S6 timestamps_follow_real_time", caught_by "spanner/clocks";

        /// Assumption: a commit is over for everyone once it is replicated.
        /// Needs: a read during the commit wait, and another one after it with a lower timestamp.
        ShowsTheFuture = "shows-the-future",
            breaks "serializable", caught_by "spanner/clocks";

        /// Assumption: the coordinator's own timestamp is enough.
        /// Needs: a participant that has assigned later ones.
        IgnoresPrepareTimestamps = "ignores-prepare-timestamps",
            breaks "S4 commits_follow_the_votes", caught_by "spanner/clocks";

        /// Assumption: what is not committed does not matter to a read.
        /// Needs: a read between the votes and the decision.
        IgnoresPrepared = "ignores-prepared",
            breaks "S7 reads_are_exact", caught_by "spanner/snapshots";

        /// Assumption: all replicas are equal.
        /// Needs: a read at a follower that lags behind.
        TrustsAnyReplica = "trusts-any-replica",
            breaks "S7 reads_are_exact", caught_by "spanner/snapshots";

        /// Assumption: each participant can use its own timestamp.
        /// Needs: a transaction over several groups.
        ResolvesAtPrepareTimestamp = "resolves-at-prepare-timestamp",
            breaks "S8 groups_agree", caught_by "spanner/snapshots";

        /// Assumption: a lock is needed only until the participant has voted.
        /// But another participant may not have locked what the transaction writes there.
        /// Needs: two transactions that each write what the other has read, in two groups.
        ReleasesReadLocks = "releases-read-locks",
            breaks "S10 promises_are_kept", caught_by "spanner/contention";

        /// Assumption: a new leader begins with the present.
        /// Needs: a new leader in a group whose timestamps are ahead of its clock.
        ForgetsTimestamps = "forgets-timestamps",
            breaks "S3 timestamps_increase", caught_by "spanner/leaders";

        /// Assumption: the clock shows the present, so a lease ends when it says so.
        /// Needs: a leader whose clock is behind, and is cut off from its group but not from clients.
        TrustsTheClock = "trusts-the-clock",
            breaks "S2 leases_are_disjoint", caught_by "spanner/cut_off";

        /// Assumption: the replicated state of a prepared transaction is enough, and locks come with requests.
        /// Needs: a leader that fails between a vote and the decision.
        ForgetsPreparedLocks = "forgets-prepared-locks",
            breaks "S10 promises_are_kept", caught_by "spanner/leaders";

        /// Assumption: a transaction that has read here still has its locks.
        /// Needs: a leader that fails between a read and the commit.
        IgnoresLostLocks = "ignores-lost-locks",
            breaks "serializable", caught_by "spanner/leaders";

        /// Assumption: a request to prepare arrives once, and before the decision.
        /// Needs: a message that is repeated or late.
        PreparesAgain = "prepares-again",
            breaks "serializable", caught_by "spanner/contention";

        /// Assumption: after a minute all groups have heard of a decision.
        /// Needs: a participant that is down for longer.
        ForgetsTooEarly = "forgets-too-early",
            breaks "S9 decisions_are_remembered", caught_by "spanner/in_doubt";
    } harmless {
        /// The coordinator releases its locks before the commit wait is over. Who takes them gets a later timestamp, and has
        /// to wait for that.
        ReleasesDuringWait = "releases-during-wait", survives "spanner/clocks";
    }
}

impl LeaseBug for Bug {
    const TRUSTS_THE_CLOCK: Bug = Bug::TrustsTheClock;
}
