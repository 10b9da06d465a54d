//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "zookeeper" Bug {
        /// Assumption: any server may lead, because the others take over its history.
        /// Needs: a leader that is elected without a committed transaction.
        ElectsById = "elects-by-id",
            breaks "Z4 epochs_include_commits", caught_by "zookeeper/leader_fails";

        /// Assumption: a server that returns only lacks what was committed while it was away.
        /// Needs: a follower with a transaction that no quorum had, and a later leader without it.
        KeepsTail = "keeps-tail",
            breaks "Z1 logs_match", caught_by "zookeeper/leader_fails";

        /// Assumption: the epoch may be written before the history that belongs to it (ZOOKEEPER-4643).
        /// Needs: a power loss between the two.
        SplitsSync = "splits-sync",
            breaks "Z4 epochs_include_commits", caught_by "zookeeper/interrupted_sync";

        /// Assumption: a transaction will reach the disk soon enough after it is acknowledged.
        /// Needs: a power loss between the two.
        AcksBeforeForce = "acks-before-force",
            breaks "Z3 promises_survive_crashes", caught_by "zookeeper/power_loss";

        /// Assumption: a snapshot has what was applied when it was complete. But nodes change while it is made.
        /// Needs: a server that restarts from a fuzzy snapshot.
        DatesSnapshotsLate = "dates-snapshots-late",
            breaks "Z5 trees_are_right", caught_by "zookeeper/power_loss";

        /// Assumption: all servers are equally good. But a client may have seen what this one lacks.
        /// Needs: a client that moves to a server that lags.
        GoesBack = "goes-back",
            breaks "S1 answers_are_recent", caught_by "zookeeper/lagging_server";

        /// Assumption: a server hears of all writes soon enough to answer `sync`.
        /// Needs: `sync` at a server that lags.
        SyncsLocally = "syncs-locally",
            breaks "S1 answers_are_recent", caught_by "zookeeper/lagging_server";

        /// Assumption: an event can wait until the client has its reply.
        /// Needs: a reply that shows a watched change.
        AnswersFirst = "answers-first",
            breaks "S3 events_come_first", caught_by "zookeeper/swarm";

        /// Assumption: the number of children numbers the next one.
        /// Needs: a sequential node that is created after another was deleted.
        CountsChildren = "counts-children",
            breaks "Z5 trees_are_right", caught_by "zookeeper/swarm";

        /// Assumption: a session has one connection. But messages of an earlier one may be late.
        /// Needs: a client that moves while the network delays or duplicates a write.
        IgnoresMoves = "ignores-moves",
            breaks "Z1 logs_match", caught_by "zookeeper/swarm";
    } harmless {
        /// Followers always get a snapshot and all transactions after it, not only what they lack.
        SendsSnapshots = "sends-snapshots", survives "zookeeper/swarm";
    }
}
