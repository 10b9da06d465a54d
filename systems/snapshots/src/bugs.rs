//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "snapshots" Bug {
        /// Assumption: a branch can record its state when all markers have arrived. But then money is counted that was sent to it after the
        /// sender had recorded its own.
        /// Needs: transfers during a snapshot.
        RecordsLate = "records-late",
            breaks "S3 money_is_conserved", caught_by "snapshots/money";

        /// Assumption: all money that arrives during a snapshot was in flight. But what follows a marker was sent after the snapshot.
        /// Needs: a transfer behind a marker.
        RecordsAfterMarker = "records-after-marker",
            breaks "S2 channels_hold_what_was_on_its_way", caught_by "snapshots/money";

        /// Assumption: money that one snapshot has recorded need not be recorded again. But each snapshot is complete for itself.
        /// Needs: two snapshots at once.
        RecordsOnce = "records-once",
            breaks "S2 channels_hold_what_was_on_its_way", caught_by "snapshots/money";

        /// Assumption: the branch that begins the snapshot informs all others. But they do not know from each other what was sent before.
        /// Needs: three branches.
        MarksOnlyFirst = "marks-only-first",
            breaks "live", caught_by "snapshots/money";

        /// Assumption: a process that receives a message knows as much as its sender. But the receipt is an event, too.
        /// Needs: a transfer.
        OnlyMerges = "only-merges",
            breaks "V1 vectors_count_what_happened_before", caught_by "snapshots/money";

        /// Assumption: the clocks of two machines are close enough.
        /// Needs: a message that is faster than the difference of the clocks.
        IgnoresSentTime = "ignores-sent-time",
            breaks "V2 hybrid_times_follow_causes", caught_by "snapshots/clocks";

        /// Assumption: a physical clock never goes back.
        /// Needs: a clock that is corrected.
        TrustsPhysicalClock = "trusts-physical-clock",
            breaks "V2 hybrid_times_follow_causes", caught_by "snapshots/clocks";

        /// Assumption: posts in the order of their authors are in the right order. But an answer can overtake its question.
        /// Needs: a channel that is slower than two others together.
        ChecksOnlyAuthor = "checks-only-author",
            breaks "V3 posts_follow_their_causes", caught_by "snapshots/notices";

        /// Assumption: channels that lose nothing deliver a post that is too early again.
        /// Needs: a channel that is slower than two others together.
        DropsEarlyPosts = "drops-early-posts",
            breaks "live", caught_by "snapshots/notices";
    } harmless {
        /// When several waiting posts can be shown, a branch begins with the last one that arrived.
        ShowsNewestFirst = "shows-newest-first", survives "snapshots/notices";
    }
}
