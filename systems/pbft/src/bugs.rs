//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "pbft" Bug {
        /// Assumption: 2f replicas are a majority of the 3f + 1.
        /// Needs: a primary that tells one replica something else than the others.
        SmallQuorums = "small-quorums",
            breaks "P2 prepared_once", caught_by "pbft/lying_primary";

        /// Assumption: what is prepared will be committed, so it can be executed at once.
        /// Needs: a view change after which no one else remembers it.
        ExecutesPrepared = "executes-prepared",
            breaks "P3 commits_survive", caught_by "pbft/view_changes";

        /// Assumption: the new primary proposes what the view changes say.
        /// Needs: a Byzantine new primary.
        TrustsNewView = "trusts-new-view",
            breaks "P3 commits_survive", caught_by "pbft/lying_primary";

        /// Assumption: the others know what was prepared.
        /// Needs: a view change after a commit.
        ForgetsPrepared = "forgets-prepared",
            breaks "P3 commits_survive", caught_by "pbft/view_changes";

        /// Assumption: one honest replica that has a checkpoint is enough.
        /// Needs: a checkpoint that the others do not have yet.
        StableEarly = "stable-early",
            breaks "P5 stable_is_shared", caught_by "pbft/swarm";

        /// Assumption: a proof with enough signatures is one of enough replicas.
        /// Needs: a proof in which one signature occurs several times.
        CountsCopies = "counts-copies",
            breaks "P1 one_order", caught_by "pbft/lying_primary";

        /// Assumption: the batch is the one with the signed digest.
        /// Needs: a primary that sends different batches with one digest.
        TrustsDigest = "trusts-digest",
            breaks "P1 one_order", caught_by "pbft/lying_primary";

        /// Assumption: the primary proposes only what clients have asked for.
        /// Needs: a primary that invents a request.
        TrustsPrimary = "trusts-primary",
            breaks "P9 requests_are_real", caught_by "pbft/lying_primary";

        /// Assumption: replicas tell the truth to clients.
        /// Needs: a wrong reply that arrives before the right ones.
        BelievesOne = "believes-one",
            breaks "P7 replies_are_right", caught_by "pbft/swarm";

        /// Assumption: the next primary will do its duty.
        /// Needs: two faulty primaries in a row.
        TrustsNextPrimary = "trusts-next-primary",
            breaks "live", caught_by "pbft/view_changes";

        /// Assumption: a replica that has asked for the next view can help the old one to finish.
        /// Needs: a batch that is prepared in the old view meanwhile.
        VotesAfterLeaving = "votes-after-leaving",
            breaks "P4 one_vote", caught_by "pbft/view_changes";

        /// Assumption: the primary uses numbers in their order.
        /// Needs: a primary that skips many.
        IgnoresWatermark = "ignores-watermark",
            breaks "P8 in_window", caught_by "pbft/lying_primary";

        /// Assumption: a vote will reach the disk soon enough after it is sent.
        /// Needs: a power loss between the two, and another vote.
        VotesBeforeForce = "votes-before-force",
            breaks "P4 one_vote", caught_by "pbft/power_loss";
    } harmless {
        /// A replica asks the others in each tick for what it lacks.
        AsksOften = "asks-often", survives "pbft/swarm";
    }
}
