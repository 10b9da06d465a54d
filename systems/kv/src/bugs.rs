//! Planted bugs of the server, the clerk and the lock, and the wrong variants of the code.

use std::collections::BTreeMap;

use stormglass_base::known_bugs;

use crate::message::{Put, PutReply, Reply, Version};
use crate::protocol::{Effects, Next, PutError, Record, Store};

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    ///
    /// The first nine are common mistakes in the lab. The others concern what the lab does not have: a
    /// network that duplicates messages, and a disk.
    "kv" Bug {
        /// Assumption: `ErrVersion` means that the Put was not installed, whichever message it answers.
        /// But the first message may have been installed, its reply lost, and the resend rejected because of
        /// it.
        /// Needs: a lost reply.
        ErrVersionAfterResend = "err-version-after-resend",
            breaks "I4 rejection_is_definite", caught_by "kv/lost_reply";

        /// Assumption: a resend is rejected only because the first message was installed.
        /// But the first may have been lost, and another clerk may have taken the version in between.
        /// Needs: a lost request, and another clerk that writes the same key.
        OkAfterResend = "ok-after-resend",
            breaks "I3 ok_means_installed", caught_by "kv/contended_puts";

        /// Assumption: a version above the stored one is newer and may overwrite it.
        /// Needs: a clerk that puts at a version it has not read.
        AcceptsFutureVersion = "accepts-future-version",
            breaks "I1 versions_are_a_chain", caught_by "kv/contended_puts";

        /// Assumption: version 0 means "any version". It means "the key must not exist".
        /// Needs: two clerks that create the same key.
        ZeroOverwrites = "zero-overwrites",
            breaks "I3 ok_means_installed", caught_by "kv/contended_puts";

        /// Assumption: `ErrMaybe` from the Put that takes the lock means that the lock is held.
        /// Needs: a lost request while another client takes the lock.
        MaybeTakesLock = "maybe-takes-lock",
            breaks "I5 lock_intervals_are_disjoint", caught_by "kv/two_lock_holders";

        /// Assumption: `ErrMaybe` from the Put that takes the lock means that the lock is not held, so that
        /// the client can try again under a new id. But it may hold the lock under the old id, and then waits
        /// for itself.
        /// Needs: a lost reply to the Put that took the lock. Safety holds; no client makes progress.
        MaybeForgetsLock = "maybe-forgets-lock",
            breaks "live", caught_by "kv/two_lock_holders";

        /// Assumption: a client that calls Release holds the lock, so Release need not check the value.
        /// But its first Put may have freed the lock, its reply lost, and another client may have taken it
        /// since.
        /// Needs: a lost reply to the Put that frees the lock while another client waits for it.
        ReleaseWithoutLooking = "release-without-looking",
            breaks "I6 only_the_holder_releases", caught_by "kv/two_lock_holders";

        /// Assumption: a clerk has one operation at a time, so its last reply answers its resend.
        /// But the first message of this operation may have been lost; the last reply is to the operation
        /// before.
        /// Needs: a lost request after an earlier Put of the same clerk.
        ReplyCacheWithoutSequence = "reply-cache-without-sequence",
            breaks "I3 ok_means_installed", caught_by "kv/lost_reply";

        /// Assumption: the record will reach the disk soon enough after the reply. Durable server only.
        /// Needs: a power loss between a reply and the fsync after it.
        AckBeforeFsync = "ack-before-fsync",
            breaks "I7 answers_survive_crashes", caught_by "kv/power_loss";

        /// Assumption: the network delivers a request at most once, as the lab's does.
        /// But the copy of an installed Put is rejected, and the rejection may arrive before the first reply.
        /// Needs: a duplicated request, and a reply that is lost or late.
        AnswersDuplicates = "answers-duplicates",
            breaks "I4 rejection_is_definite", caught_by "kv/duplicated_requests";

        /// Assumption: a read changes nothing, so its reply need not wait for the disk. Durable server only.
        /// But the value that it returns may not be synced yet.
        /// Needs: a Get during an fsync, and a power loss before the fsync ends.
        ReadsBeforeFsync = "reads-before-fsync",
            breaks "I7 answers_survive_crashes", caught_by "kv/power_loss";

        /// Assumption: an fsync that failed can be repeated. Durable server only.
        /// But the kernel may have dropped the dirty pages, so that the second fsync has nothing to write.
        /// Needs: a failed fsync and a later power loss.
        RetriesFsync = "retries-fsync",
            breaks "I7 answers_survive_crashes", caught_by "kv/fsync_fails";

        /// Assumption: what recovery reads is on the disk. Durable server only.
        /// But it may be only in the page cache, left by a process that crashed before its fsync.
        /// Needs: a crash of the process between write and fsync, and a power loss after the restart.
        TrustsPageCache = "trusts-page-cache",
            breaks "I7 answers_survive_crashes", caught_by "kv/power_loss";

        /// Assumption: a rename replaces the old log with the complete new one. Durable server only.
        /// But the name may reach the disk before the content.
        /// Needs: a power loss soon after a compaction.
        RenamesBeforeFsync = "renames-before-fsync",
            breaks "I7 answers_survive_crashes", caught_by "kv/power_loss";

        /// Assumption: a value and its version may be made durable one after the other. Durable server only.
        /// But in between, the new value has the old version, which clients have seen with another value.
        /// Needs: a crash of the server between the two fsyncs.
        ValueBeforeVersion = "value-before-version",
            breaks "I7 answers_survive_crashes", caught_by "kv/rare_puts";

        /// Assumption: fsync of a file makes its name durable, too. Durable server only.
        /// But the name is in the directory; if it is lost, later records are in a file that no one opens.
        /// Needs: a power loss after the log was created or compacted, and written to.
        ForgetsDirectory = "forgets-directory",
            breaks "I7 answers_survive_crashes", caught_by "kv/power_loss";

        /// Assumption: a request that finds the queue full has no effect, so the reply may be `ErrVersion`.
        /// But that reply also says that the key has another version. The only right reply to "not now" is
        /// none.
        /// Needs: a full queue.
        RefusesWhenFull = "refuses-when-full",
            breaks "linearizable", caught_by "kv/full_queue";
    }
}

/// Returns the result that a planted bug gives to a Put whose resend was rejected for its version.
pub(super) fn rejected_resend(bugs: Bugs) -> Option<Result<(), PutError>> {
    if bugs.has(Bug::ErrVersionAfterResend) {
        return Some(Err(PutError::Version));
    }
    bugs.has(Bug::OkAfterResend).then_some(Ok(()))
}

/// Returns whether a planted bug installs a Put although its version is not the stored one.
pub(super) fn ignores_version(bugs: Bugs, version: Version, stored: Version) -> bool {
    (version > stored && bugs.has(Bug::AcceptsFutureVersion))
        || (version == 0 && bugs.has(Bug::ZeroOverwrites))
}

/// Returns the step that a planted bug takes when it is unknown whether a Put took the lock.
pub(super) fn uncertain_acquire(bugs: Bugs, id: &mut String, fresh: impl FnOnce() -> String) -> Option<Next> {
    if bugs.has(Bug::MaybeTakesLock) {
        return Some(Next::Done);
    }
    if bugs.has(Bug::MaybeForgetsLock) {
        *id = fresh();
    }
    None
}

/// The last reply to each clerk, for [`Bug::ReplyCacheWithoutSequence`].
pub(super) type LastReplies = BTreeMap<u64, PutReply>;

/// Executes a Put as [`Bug::ReplyCacheWithoutSequence`] does: a resend gets the last reply to its clerk.
pub(super) fn put_through_cache(bugs: Bugs, store: &mut Store, put: &Put) -> Option<Effects> {
    if !bugs.has(Bug::ReplyCacheWithoutSequence) {
        return None;
    }
    if let Some(reply) = store.last_replies.get(&put.by.clerk).copied().filter(|_| put.by.resend) {
        let is_new = store.admit(put.by);
        return Some(Effects { persist: None, reply: is_new.then_some(Reply::Put(reply)) });
    }
    let effects = store.put(put);
    if let Some(Reply::Put(reply)) = effects.reply {
        store.last_replies.insert(put.by.clerk, reply);
    }
    Some(effects)
}

/// Returns the record that [`Bug::ValueBeforeVersion`] writes first: the new value with the old version.
pub(super) fn with_old_version(record: &Record) -> Option<Record> {
    match record {
        Record::Installed { key, value, version, .. } if *version > 1 => {
            let (key, value) = (key.clone(), value.clone());
            Some(Record::Installed { key, value, version: version - 1, by: None })
        }
        _ => None,
    }
}
