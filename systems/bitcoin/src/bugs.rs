//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "bitcoin" Bug {
        /// Assumption: the longest chain has the most blocks.
        /// Needs: two parts of the network that have adjusted their difficulties.
        CountsBlocks = "counts-blocks",
            breaks "B2 most_work", caught_by "bitcoin/partition";

        /// Assumption: of two chains with the same work either will do.
        /// Needs: two blocks that are found at the same time.
        PrefersNewer = "prefers-newer",
            breaks "B3 work_grows", caught_by "bitcoin/partition";

        /// Assumption: a transaction that was in a block is done.
        /// Needs: a block that loses against another one.
        ForgetsRemoved = "forgets-removed",
            breaks "B5 nothing_is_forgotten", caught_by "bitcoin/partition";

        /// Assumption: to take a block back, it is enough to remove what it has created.
        /// Needs: a block with a payment that loses against another one.
        RestoresNothing = "restores-nothing",
            breaks "B3 work_grows", caught_by "bitcoin/partition";

        /// Assumption: every block header that a peer sends has a valid proof of work.
        /// Needs: a Byzantine node that sends a tampered header.
        TrustsHeaders = "trusts-headers",
            breaks "B1 blocks_are_valid", caught_by "bitcoin/lying_miner";

        /// Assumption: a block is at least not from the future, and that is all that matters about its time.
        /// Needs: a Byzantine miner that dates its blocks back.
        IgnoresMedian = "ignores-median",
            breaks "B1 blocks_are_valid", caught_by "bitcoin/lying_miner";

        /// Assumption: each output that a transaction spends exists, so it spends no more than there is (CVE-2018-17144).
        /// Needs: a Byzantine miner that spends an output twice in one transaction.
        SpendsTwice = "spends-twice",
            breaks "B1 blocks_are_valid", caught_by "bitcoin/lying_miner";

        /// Assumption: sums of values are small numbers (CVE-2010-5139).
        /// Needs: a Byzantine miner with two very large outputs.
        WrapsAround = "wraps-around",
            breaks "B1 blocks_are_valid", caught_by "bitcoin/lying_miner";

        /// Assumption: a reward is money like any other.
        /// Needs: a Byzantine miner that spends its reward at once.
        SpendsEarly = "spends-early",
            breaks "B1 blocks_are_valid", caught_by "bitcoin/lying_miner";

        /// Assumption: miners take the reward that is due.
        /// Needs: a Byzantine miner that pays itself more than the reward and fees.
        TrustsRewards = "trusts-rewards",
            breaks "B1 blocks_are_valid", caught_by "bitcoin/lying_miner";

        /// Assumption: a block with wrong transactions is a wrong block (CVE-2012-2459).
        /// Needs: a Byzantine node that repeats transactions of a valid block.
        CondemnsCopies = "condemns-copies",
            breaks "live", caught_by "bitcoin/lying_miner";

        /// Assumption: a transaction that is in a block with many blocks after it is deep.
        /// Needs: a block that has lost against another one.
        CountsAnyChain = "counts-any-chain",
            breaks "B6 accepted_is_deep", caught_by "bitcoin/partition";

        /// Assumption: a block will reach the disk soon enough after it is announced.
        /// Needs: a power loss between the two.
        AnnouncesEarly = "announces-early",
            breaks "B2 most_work", caught_by "bitcoin/power_loss";

        /// Assumption: a node answers when it is asked.
        /// Needs: a lost message, or a node that fails.
        AsksOnce = "asks-once",
            breaks "live", caught_by "bitcoin/away";
    } harmless {
        /// A node asks another one in each tick for what it lacks.
        AsksOften = "asks-often", survives "bitcoin/swarm";
    }
}
