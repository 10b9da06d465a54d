//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "chardonnay" Bug {
        /// Assumption: a transaction finds out what it needs while it runs.
        /// Needs: data on a slow disk, and others that want the same locks.
        SkipsTheDryRun = "skips-the-dry-run", breaks "live", caught_by "chardonnay/slow_storage";

        /// Assumption: all servers of the epoch service have the same epoch.
        /// Needs: a read while a new epoch is in flight to them.
        TrustsOneReplica = "trusts-one-replica",
            breaks "C1 epochs_do_not_decrease", caught_by "chardonnay/epochs";

        /// Assumption: an epoch in memory is as good as one on disk.
        /// Needs: a power loss of the servers that have answered.
        AnswersWithoutForce = "answers-without-force",
            breaks "C1 epochs_survive_restarts", caught_by "chardonnay/epochs";

        /// Assumption: the epoch of the dry run is recent enough for the commit.
        /// Needs: a new epoch between the dry run and the locks, and another transaction or a snapshot in it.
        ReadsTheEpochFirst = "reads-the-epoch-first",
            breaks "C2 epochs_follow_conflicts", caught_by "chardonnay/snapshots";

        /// Assumption: what is not committed does not matter to a snapshot.
        /// Needs: a read between the epoch of a commit and its end in the range.
        IgnoresWriters = "ignores-writers",
            breaks "C3 snapshots_do_not_change", caught_by "chardonnay/snapshots";

        /// Assumption: the newest data is the best.
        /// Needs: a commit in the epoch in which a snapshot is read.
        ShowsThePresent = "shows-the-present",
            breaks "C4 snapshots_are_exact", caught_by "chardonnay/snapshots";

        /// Assumption: the last complete epoch has all that has ended.
        /// Needs: a read that begins in the epoch in which a transaction has ended.
        ReadsAtOnce = "reads-at-once",
            breaks "serializable", caught_by "chardonnay/contention";

        /// Assumption: what the dry run has read is still true.
        /// Needs: another transaction between the dry run and the locks.
        TrustsTheDryRun = "trusts-the-dry-run",
            breaks "serializable", caught_by "chardonnay/contention";

        /// Assumption: the dry run has found all keys, so each lock is in order.
        /// Needs: transactions whose keys depend on what they read.
        WaitsInAnyOrder = "waits-in-any-order",
            breaks "C7 waits_are_ordered", caught_by "chardonnay/contention";

        /// Assumption: only one decides about a transaction.
        /// Needs: a client that is so slow that a range aborts its transaction.
        OverwritesDecisions = "overwrites-decisions",
            breaks "C5 decisions_are_final", caught_by "chardonnay/coordinators";

        /// Assumption: a client that has been silent for so long has failed, and has not committed.
        /// Needs: a client that fails, or is cut off, after its decision.
        AbortsAlone = "aborts-alone",
            breaks "C5 ranges_follow_the_decision", caught_by "chardonnay/coordinators";

        /// Assumption: a decision is of no use once it is sent.
        /// Needs: a range that has not received it.
        ForgetsAtOnce = "forgets-at-once",
            breaks "C6 commits_are_remembered", caught_by "chardonnay/leaders";

        /// Assumption: who leads the log leads the range.
        /// Needs: a new leader before the end of the old one's lease.
        BeginsAtOnce = "begins-at-once",
            breaks "C8 leases_are_disjoint", caught_by "chardonnay/leaders";

        /// Assumption: the replicated state of a prepared transaction is enough, and locks come with requests.
        /// Needs: a leader that fails between a promise and the decision.
        ForgetsPreparedLocks = "forgets-prepared-locks",
            breaks "C9 promises_are_kept", caught_by "chardonnay/leaders";

        /// Assumption: locks that were lost with a leader can be taken again.
        /// Needs: a leader that fails between the locks and the commit, and another transaction meanwhile.
        LocksAgain = "locks-again",
            breaks "serializable", caught_by "chardonnay/leaders";

        /// Assumption: a leader that promises something leads.
        /// Needs: a leader that is cut off from its range but not from a client, which only reads there.
        IgnoresLeases = "ignores-leases",
            breaks "C8 commits_are_within_leases", caught_by "chardonnay/cut_off";

        /// Assumption: a transaction that a leader does not know has ended.
        /// Needs: a leader that does not know of its successor, and gets the end of a transaction of that one.
        ConfirmsWhenDeposed = "confirms-when-deposed",
            breaks "C6 commits_are_remembered", caught_by "chardonnay/deposed";
    } harmless {
        /// A read waits for two epochs in place of one.
        WaitsForTwoEpochs = "waits-for-two-epochs", survives "chardonnay/contention";
    }
}
