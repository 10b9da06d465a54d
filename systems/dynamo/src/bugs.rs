//! The planted bugs.

use stormglass_base::known_bugs;

use crate::message::Object;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "dynamo" Bug {
        /// Assumption: the last value is the one that counts.
        /// Needs: two clients that write one key at the same time.
        LastWriteWins = "last-write-wins", breaks "D1 versions_follow_from_puts", caught_by "dynamo/carts";

        /// Assumption: of two objects, the one with more puts has seen the other.
        /// Needs: two clients that write by different nodes.
        LongerHistoryWins = "longer-history-wins",
            breaks "D3 accepted_puts_are_on_disks", caught_by "dynamo/carts";

        /// Assumption: a node has a number for its whole life. But what it has deleted, it no longer counts.
        /// Needs: a node that has coordinated for others, handed off, and coordinates again.
        KeepsNumber = "keeps-number", breaks "D2 puts_have_different_identities", caught_by "dynamo/ring";

        /// Assumption: the own disk will have it soon.
        /// Needs: a coordinator whose disk is slower than a message.
        SendsBeforeFsync = "sends-before-fsync",
            breaks "D7 others_see_durable_puts", caught_by "dynamo/carts";

        /// Assumption: the own disk will have it soon.
        /// Needs: a replica that loses power after a reply.
        AnswersBeforeFsync = "answers-before-fsync",
            breaks "D5 replies_survive_crashes", caught_by "dynamo/carts";

        /// Assumption: a node that has taken the place of another is done when one owner has the object.
        /// Needs: an owner that did not answer.
        DeletesAfterFirst = "deletes-after-first",
            breaks "D4 deleted_objects_are_elsewhere", caught_by "dynamo/carts";

        /// Assumption: two nodes with the same keys have the same values.
        /// Needs: a replica that has missed a put, and no read after it.
        HashesKeysOnly = "hashes-keys-only", breaks "live", caught_by "dynamo/carts";

        /// Assumption: all nodes of the ring can take the place of one that does not answer, also those that have answered.
        /// Needs: fewer than W nodes that can be reached.
        CountsTwice = "counts-twice", breaks "D3 accepted_puts_are_on_disks", caught_by "dynamo/partition";

        /// Assumption: all replicas have the same, so one answer is enough.
        /// Needs: a replica that has missed a put.
        ReadsOne = "reads-one", breaks "D6 quorums_overlap", caught_by "dynamo/carts";

        /// Assumption: only the owners of a key can store it.
        /// Needs: two owners that do not answer.
        AsksOwnersOnly = "asks-owners-only", breaks "always writable", caught_by "dynamo/partition";

        /// Assumption: a node that does not answer has failed, and will say when it is back.
        /// Needs: a partition.
        GivesUpUnreachable = "gives-up-unreachable", breaks "live", caught_by "dynamo/partition";

        /// Assumption: a replica that has missed a put will get it some time.
        /// Needs: a read that notices it.
        NoReadRepair = "no-read-repair", breaks "live", caught_by "dynamo/read_repair";
    }
    harmless {
        /// The first node of the preference list that can be reached coordinates all puts of a key.
        FirstCoordinates = "first-coordinates", survives "dynamo/carts";
    }
}

/// Takes the object with more puts: see [`Bug::LongerHistoryWins`].
pub(super) fn take_longer(own: &mut Object, other: &Object) {
    let length = |object: &Object| object.context.0.values().sum::<u64>();
    if length(other) > length(own) {
        *own = other.clone();
    }
}
