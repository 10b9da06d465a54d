//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "mutex" Bug {
        /// Assumption (Lamport): a request that is the first in the own queue is the first. But an earlier one may be in flight.
        /// Needs: two members that request at the same time.
        TrustsOwnQueue = "trusts-own-queue",
            breaks "X1 one_client_is_inside", caught_by "mutex/contention";

        /// Assumption (Ricart and Agrawala): two requests never have the same time.
        /// Needs: two members that request at the same time.
        IgnoresTies = "ignores-ties",
            breaks "X1 one_client_is_inside", caught_by "mutex/contention";

        /// Assumption (Ricart and Agrawala): only a member in the critical section makes others wait. But one that has an earlier
        /// request may have their agreement already.
        /// Needs: two members that request at the same time.
        DefersOnlyInside = "defers-only-inside",
            breaks "X1 one_client_is_inside", caught_by "mutex/contention";

        /// Assumption (Ricart and Agrawala): a member's clock counts its own requests.
        /// Needs: members that enter unequally often.
        KeepsOwnClock = "keeps-own-clock",
            breaks "X2 entries_have_growing_tokens", caught_by "mutex/contention";

        /// Assumption (Maekawa): a member that waits for its arbiters receives them in the end.
        /// Needs: two members that each have an arbiter which the other one needs.
        NeverInquires = "never-inquires",
            breaks "live", caught_by "mutex/contention";

        /// Assumption (Maekawa): a member that returns a lock will receive it again first.
        /// Needs: two members that each have an arbiter which the other one needs.
        KeepsLock = "keeps-lock",
            breaks "live", caught_by "mutex/contention";

        /// Assumption: a client that has entered also leaves.
        /// Needs: a client that fails in the critical section.
        WaitsForClients = "waits-for-clients",
            breaks "live", caught_by "mutex/paused_client";

        /// Assumption: a client that was admitted is the only one inside, so that the resource need not check it.
        /// Needs: a client that is paused in the critical section for longer than its lease.
        AcceptsOldEntries = "accepts-old-entries",
            breaks "X4 the_resource_refuses_earlier_entries", caught_by "mutex/paused_client";

        /// Assumption: only writes must be protected. But a client that has read writes what it concludes from that.
        /// Needs: a late write between the read and the write of the next client.
        ReadsWithoutFence = "reads-without-fence",
            breaks "X4 the_resource_refuses_earlier_entries", caught_by "mutex/paused_client";

        /// Assumption: after a restart the resource learns soon enough which entry is the last.
        /// Needs: a restart of the resource while a client is paused.
        ForgetsFence = "forgets-fence",
            breaks "X4 the_resource_refuses_earlier_entries", caught_by "mutex/paused_client";

        /// Assumption: a change that the resource has written will be on its disk soon.
        /// Needs: a power loss after a reply.
        AnswersBeforeFsync = "answers-before-fsync",
            breaks "linearizable", caught_by "mutex/power_loss";

        /// Assumption (token ring): a token that replaces another is the same. But the lost one may appear again.
        /// Needs: a member that is cut off or paused while it has the token.
        RepeatsGeneration = "repeats-generation",
            breaks "X1 one_client_is_inside", caught_by "mutex/lost_token";

        /// Assumption (token ring): a member that receives the token may enter.
        /// Needs: a member that is cut off or paused while it has the token.
        AcceptsOldTokens = "accepts-old-tokens",
            breaks "X3 members_discard_old_tokens", caught_by "mutex/lost_token";

        /// Assumption (bully): a higher member that has answered announces a leader at once. But it first waits for the members
        /// above itself.
        /// Needs: an election without the highest member.
        IgnoresAnswers = "ignores-answers",
            breaks "the highest member that runs is elected", caught_by "mutex/ring";

        /// Assumption (Chang and Roberts): each member adds itself to the election that passes it.
        /// Needs: an election.
        ForwardsItself = "forwards-itself",
            breaks "live", caught_by "mutex/lost_token";
    } harmless {
        /// Lamport: a member whose own later request is in flight to the sender of a request sends no reply.
        SparesReplies = "spares-replies", survives "mutex/contention";
    }
}
