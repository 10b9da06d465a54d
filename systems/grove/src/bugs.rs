//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "grove" Bug {
        /// Assumption: reading the state of a server changes nothing there.
        /// Needs: an update between the copy of the state and the next epoch.
        DoesNotSeal = "does-not-seal",
            breaks "G5 commits_are_kept", caught_by "grove/reconfigurers";

        /// Assumption: a reconfigurer that has reserved an epoch may write its configuration.
        /// But another may have reserved a later one, and taken the state of the same servers.
        /// Needs: two reconfigurers at once.
        OverwritesConfig = "overwrites-config",
            breaks "G6 configs_are_in_order", caught_by "grove/reconfigurers";

        /// Assumption: servers of the old configuration stop when they are sealed.
        /// Needs: one that is cut off from the reconfigurers, but not from its clients.
        IgnoresLeases = "ignores-leases",
            breaks "G7 only_members_answer", caught_by "grove/cut_off";

        /// Assumption: a server that asks for a lease belongs to the configuration.
        /// Needs: one that was replaced without knowing it.
        LeasesOldEpochs = "leases-old-epochs",
            breaks "G7 only_members_answer", caught_by "grove/cut_off";

        /// Assumption: a lease begins when the server learns of it. But the service may have granted it long before.
        /// Needs: a slow reply of the service, before the server is replaced.
        LeasesFromReply = "leases-from-reply",
            breaks "G7 only_members_answer", caught_by "grove/cut_off";

        /// Assumption: the last message is the newest one.
        /// Needs: a late message of a reconfigurer that was overtaken.
        GoesBack = "goes-back",
            breaks "G1 epochs_grow", caught_by "grove/reconfigurers";

        /// Assumption: most servers are enough, as in Paxos. But a new configuration takes the state of any one.
        /// Needs: a slow backup.
        CommitsByMajority = "commits-by-majority",
            breaks "G4 commits_are_everywhere", caught_by "grove/swarm";

        /// Assumption: a backup has only updates that will be committed.
        /// Needs: a query at a backup while an update is in process.
        ReadsUncommitted = "reads-uncommitted",
            breaks "G8 queries_see_the_last_commit", caught_by "grove/swarm";

        /// Assumption: the new configuration can begin when its primary has the state.
        /// Needs: a server that does not receive it.
        BeginsEarly = "begins-early",
            breaks "G5 commits_are_kept", caught_by "grove/reconfigurers";

        /// Assumption: a server that was sealed has been replaced when it restarts.
        /// Needs: a crash of a sealed server before the next epoch begins there, and an update then.
        SealsInMemory = "seals-in-memory",
            breaks "G5 commits_are_kept", caught_by "grove/reconfigurers";

        /// Assumption: the next configuration needs the objects. But clients repeat their updates there, too.
        /// Needs: a change of the configuration.
        ForgetsClients = "forgets-clients",
            breaks "G5 commits_are_kept", caught_by "grove/swarm";

        /// Assumption: the disk will have the update soon enough after the reply.
        /// Needs: a power loss before the fsync.
        AnswersBeforeForce = "answers-before-force",
            breaks "G5 commits_are_kept", caught_by "grove/reconfigurers";
    } harmless {
        /// Reconfigurers seal all servers of the old configuration, though one is enough.
        SealsAll = "seals-all", survives "grove/swarm";
    }
}
