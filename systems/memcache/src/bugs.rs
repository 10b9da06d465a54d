//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "memcache" Bug {
        /// Assumption: a row that was just read from the database is the latest.
        /// Needs: a write between the read and the set.
        SetsWithoutLease = "sets-without-lease", breaks "E3 leases_end_with_deletes", caught_by "memcache/hot_keys";

        /// Assumption: a delete concerns what is cached, and not who is about to fill it.
        /// Needs: a write between the read and the set.
        KeepsLeases = "keeps-leases", breaks "E3 leases_end_with_deletes", caught_by "memcache/hot_keys";

        /// Assumption: each reader that finds nothing must read the database.
        /// Needs: two readers of a key that is not cached.
        GrantsAlways = "grants-always", breaks "E4 one_lease_at_a_time", caught_by "memcache/hot_keys";

        /// Assumption: leases are only compared with those of the same process.
        /// Needs: a restart.
        RepeatsLeases = "repeats-leases", breaks "E4 one_lease_at_a_time", caught_by "memcache/gutter";

        /// Assumption: it does not matter whether the cache or the database changes first.
        /// Needs: a reader between the two.
        DeletesFirst = "deletes-first", breaks "E7 writers_read_their_writes", caught_by "memcache/hot_keys";

        /// Assumption: all servers receive deletes at the same speed.
        /// Needs: a database that restarts while a server does not answer.
        SavesPositionEarly = "saves-position-early",
            breaks "E5 deleted_rows_do_not_return", caught_by "memcache/gutter";

        /// Assumption: a commit will be on disk soon.
        /// Needs: a power loss of a database.
        DeletesBeforeFsync = "deletes-before-fsync",
            breaks "E6 deletes_follow_commits", caught_by "memcache/swarm";

        /// Assumption: a commit will be on disk soon.
        /// Needs: a power loss of the master.
        AnswersBeforeFsync = "answers-before-fsync", breaks "E2 commits_are_kept", caught_by "memcache/swarm";

        /// Assumption: a request that arrives is a new one.
        /// Needs: a lost or repeated message.
        ExecutesAgain = "executes-again", breaks "E2 commits_are_kept", caught_by "memcache/swarm";

        /// Assumption: the other servers of a cluster can take over the keys of a failed one. But when it is back, they keep old rows.
        /// Needs: a server that fails, and a write after its return.
        RehashesKeys = "rehashes-keys", breaks "E5 deleted_rows_do_not_return", caught_by "memcache/gutter";

        /// Assumption: rows in the gutter are deleted like others.
        /// Needs: a failed server, and a write.
        KeepsGutterRows = "keeps-gutter-rows", breaks "live", caught_by "memcache/gutter";

        /// Assumption: a warm cluster has received all deletes.
        /// Needs: a write in a cold cluster, and a reader there before the delete in the warm one.
        CopiesAtOnce = "copies-at-once", breaks "E8 cold_clusters_wait", caught_by "memcache/cold_cluster";

        /// Assumption: a delete reaches the warm cluster within the hold-off time.
        /// Needs: a server of the warm cluster that does not answer for two seconds.
        DeletesColdOnce = "deletes-cold-once",
            breaks "E5 deleted_rows_do_not_return", caught_by "memcache/cold_cluster";

        /// Assumption: a web server that has written can remove its marker.
        /// Needs: a replica that is behind.
        RemovesOwnMarker = "removes-own-marker",
            breaks "E7 writers_read_their_writes", caught_by "memcache/regions";

        /// Assumption: one marker for each key is enough, as in the paper. But two writes may be in flight.
        /// Needs: two writes of a key, and a replica that has only the first.
        RemovesAllMarkers = "removes-all-markers",
            breaks "E7 writers_read_their_writes", caught_by "memcache/regions";

        /// Assumption: a replica can answer at once, since it repeats all commits soon.
        /// Needs: a replica that has lost its disk.
        AnswersIncomplete = "answers-incomplete",
            breaks "E5 deleted_rows_do_not_return", caught_by "memcache/regions";

        /// Assumption: a server with an empty directory is new.
        /// Needs: a master that restarts without its directory.
        StartsEmpty = "starts-empty", breaks "E2 commits_are_kept", caught_by "memcache/lost_directory";
    }
    harmless {
        /// A cold cluster reads everything from the database.
        NeverCopies = "never-copies", survives "memcache/cold_cluster";
    }
}
