//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "lambda" Bug {
        /// Assumption: what a cache node returns is what it was given.
        /// Needs: a cache node that returns something else.
        TrustsCaches = "trusts-caches",
            breaks "L1 functions_read_their_image", caught_by "lambda/damaged_caches";

        /// Assumption: a chunk can be kept at once, and checked when it is used.
        /// Needs: a cache node that returns something else.
        KeepsUnchecked = "keeps-unchecked",
            breaks "L4 workers_keep_what_names_say", caught_by "lambda/damaged_caches";

        /// Assumption: the newest image is right for all.
        /// Needs: a function that runs while its image is replaced and deleted.
        ContinuesWithNewest = "continues-with-newest",
            breaks "L1 functions_read_their_image", caught_by "lambda/deletion";

        /// Assumption: a root that is still there accepts images.
        /// Needs: an upload that lasts until its root is retired.
        PublishesToRetired = "publishes-to-retired",
            breaks "L2 images_are_complete", caught_by "lambda/deletion";

        /// Assumption: the chunks of an image that moves are in the new root already.
        /// Needs: an image that no upload has renewed.
        MovesNoChunks = "moves-no-chunks", breaks "L2 images_are_complete", caught_by "lambda/deletion";

        /// Assumption: the hash of the content is enough for a key.
        /// Needs: two roots.
        OmitsSalt = "omits-salt", breaks "L3 chunks_are_shared_within_a_root", caught_by "lambda/functions";

        /// Assumption: it helps to see in an image when it was made.
        /// Needs: two images with a common layer.
        StampsLayers = "stamps-layers",
            breaks "L3 chunks_are_shared_within_a_root", caught_by "lambda/costs";

        /// Assumption: the disk will have it soon.
        /// Needs: a power loss after a reply.
        AnswersBeforeFsync = "answers-before-fsync",
            breaks "L5 images_survive_crashes", caught_by "lambda/functions";

        /// Assumption: a function writes to one chunk at a time.
        /// Needs: a file in two chunks.
        WritesOneChunk = "writes-one-chunk",
            breaks "L6 functions_see_what_they_wrote", caught_by "lambda/functions";

        /// Assumption: no function reads from an expired root.
        /// Needs: a function that runs for a long time.
        IgnoresLateReads = "ignores-late-reads",
            breaks "L7 roots_in_use_stay", caught_by "lambda/deletion";

        /// Assumption: a request that arrives is a new one.
        /// Needs: a lost reply, and another client.
        PublishesAgain = "publishes-again", breaks "linearizable", caught_by "lambda/functions";

        /// Assumption: all stripes are needed.
        /// Needs: a slow cache node.
        WaitsForAllStripes = "waits-for-all-stripes", breaks "live", caught_by "lambda/costs";

        /// Assumption: the origin can answer all requests at once.
        /// Needs: empty caches.
        AsksWithoutLimit = "asks-without-limit", breaks "live", caught_by "lambda/costs";
    }
    harmless {
        /// Workers keep no chunks.
        KeepsNothing = "keeps-nothing", survives "lambda/functions";
    }
}
