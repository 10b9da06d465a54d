//! The planted bugs.

use std::collections::BTreeMap;

use stormglass_base::known_bugs;

use crate::message::ChunkHandle;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "gfs" Bug {
        /// Assumption: a primary that does not answer is down, so its lease can be given to another one.
        /// Needs: a primary that is cut off from the master, but not from its clients.
        GrantsEarly = "grants-early",
            breaks "G1 one_primary", caught_by "gfs/cut_off";

        /// Assumption: a lease begins when the chunkserver learns of it. But the master counts from the heartbeat that has asked for it.
        /// Needs: a slow reply, and a primary that is cut off soon afterwards.
        CountsFromGrant = "counts-from-grant",
            breaks "G1 one_primary", caught_by "gfs/cut_off";

        /// Assumption: mutations that all replicas have are done. But without a lease the chunk may have been copied meanwhile.
        /// Needs: a lease that ends while a mutation is in flight.
        AnswersAfterLease = "answers-after-lease",
            breaks "G3 answered_data_are_everywhere", caught_by "gfs/failures";

        /// Assumption: a mutation that the primary has is done.
        /// Needs: a secondary that is cut off.
        IgnoresFailures = "ignores-failures",
            breaks "G3 answered_data_are_everywhere", caught_by "gfs/swarm";

        /// Assumption: messages of a client and of the primary arrive once, and in their order.
        /// Needs: a repeated message.
        IgnoresOrder = "ignores-order",
            breaks "G2 same_order", caught_by "gfs/swarm";

        /// Assumption: a record may continue in the next chunk, as the bytes of a file do. But that is at other chunkservers.
        /// Needs: a chunk that is almost full.
        Straddles = "straddles",
            breaks "G3 answered_data_are_everywhere", caught_by "gfs/swarm";

        /// Assumption: a replica is a replica. But a chunkserver that was away may have missed mutations.
        /// Needs: a chunkserver that returns after others have gone on.
        ReturnsStale = "returns-stale",
            breaks "G4 answered_data_are_kept", caught_by "gfs/failures";

        /// Assumption: the version may be logged while the lease is in flight.
        /// Needs: a master that loses power at that moment.
        GrantsBeforeLog = "grants-before-log",
            breaks "G6 the_log_is_kept", caught_by "gfs/master";

        /// Assumption: the log is written soon enough.
        /// Needs: a master that loses power after an answer.
        AnswersBeforeLog = "answers-before-log",
            breaks "linearizable", caught_by "gfs/master";

        /// Assumption: the master knows all replicas, so that another one is garbage. But it forgets them in a crash.
        /// Needs: a master that restarts.
        CollectsUnlisted = "collects-unlisted",
            breaks "G5 only_garbage_is_collected", caught_by "gfs/master";

        /// Assumption: a copy has all data of its source. But the primary knows nothing of it, and continues without it.
        /// Needs: mutations while a chunk is copied.
        CopiesUnderLease = "copies-under-lease",
            breaks "G4 answered_data_are_kept", caught_by "gfs/failures";

        /// Assumption: what the disk returns is what was written.
        /// Needs: a disk that damages data.
        TrustsDisk = "trusts-disk",
            breaks "G7 reads_return_what_was_written", caught_by "gfs/damage";

        /// Assumption: a block gets a new checksum when a part of it is written. But the other part may be damaged, which the new
        /// checksum hides.
        /// Needs: a disk that damages data, and a write to the same block.
        HidesDamage = "hides-damage",
            breaks "G7 reads_return_what_was_written", caught_by "gfs/damage";

        /// Assumption: a snapshot only needs the list of chunks. But a primary may still change them.
        /// Needs: a client that writes when another one takes a snapshot.
        KeepsLeases = "keeps-leases",
            breaks "G8 snapshots_do_not_change", caught_by "gfs/snapshots";

        /// Assumption: each chunk that lacks replicas is as urgent as the others. No safety property is violated: one more failure
        /// may lose data.
        /// Needs: two chunkservers that are lost at once.
        CopiesInOrder = "copies-in-order",
            breaks "live", caught_by "gfs/lost_servers";
    } harmless {
        /// The same chunkserver is the primary of most chunks, because its address comes first.
        GrantsToFirst = "grants-to-first", survives "gfs/swarm";
    }
}

/// Returns the replicas that the master did not know before a heartbeat.
pub(super) fn unlisted(
    bugs: Bugs,
    known: &BTreeMap<ChunkHandle, u64>,
    chunks: &[(ChunkHandle, u64)],
) -> Vec<(ChunkHandle, u64)> {
    let is_unlisted = |(chunk, _): &&(ChunkHandle, u64)| !known.contains_key(chunk);
    if bugs.has(Bug::CollectsUnlisted) {
        chunks.iter().filter(is_unlisted).copied().collect()
    } else {
        Vec::new()
    }
}
