//! Planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "dynamodb" Bug {
        /// Assumption: an item that does not exist has no time. But an older transaction then writes what a newer one has
        /// deleted.
        /// Needs: clocks that differ.
        ForgetsDeletions = "forgets-deletions", breaks "D2 times_increase", caught_by "dynamodb/transactions";
        /// Assumption: equal times do no harm. But the late copy of a preparation has the time of its own transaction, which
        /// is then executed twice.
        /// Needs: two coordinators of one transaction.
        AcceptsEqualTimes = "accepts-equal-times", breaks "D3 written_once", caught_by "dynamodb/coordinators";
        /// Assumption: a transaction that only checks an item leaves no trace there. But the item may then be written at an
        /// earlier time, at which the condition would have failed.
        /// Needs: clocks that differ.
        ChecksLeaveNoTime = "checks-leave-no-time", breaks "D2 times_increase", caught_by "dynamodb/transactions";
        /// Assumption: a single write can always take effect before a pending transaction. But the transaction may depend on
        /// the item as it was.
        /// Needs: a write between preparation and commit.
        IgnoresPendingCondition = "ignores-pending-condition", breaks "D8 conditions_hold", caught_by "dynamodb/transactions";
        /// Assumption: an item that has not changed between two reads is that of the same moment. But a commit may be in
        /// flight to it.
        /// Needs: reads during a commit.
        ReadsPendingItems = "reads-pending-items", breaks "serializable", caught_by "dynamodb/transactions";
        /// Assumption: the second round of reads is a formality.
        /// Needs: reads during a commit.
        ReadsOnce = "reads-once", breaks "serializable", caught_by "dynamodb/transactions";
        /// Assumption: the last coordinator knows best. But the first one has acted on its decision.
        /// Needs: two coordinators of one transaction.
        ReversesDecisions = "reverses-decisions", breaks "D5 decisions_are_final", caught_by "dynamodb/coordinators";
        /// Assumption: each request for a transaction is a new one.
        /// Needs: a client that repeats it.
        IgnoresTokens = "ignores-tokens", breaks "D5 decisions_are_final", caught_by "dynamodb/coordinators";
        /// Assumption: storage nodes that accepted a write will hear from its coordinator. But coordinators fail, too.
        /// Needs: a coordinator that crashes.
        NoRecovery = "no-recovery", breaks "live", caught_by "dynamodb/coordinators";
        /// Assumption: commits can be sent while the decision is written to the ledger.
        /// Needs: a coordinator that crashes, or another decision.
        CommitsEarly = "commits-early", breaks "D4 ledger_decides", caught_by "dynamodb/coordinators";
        /// Assumption: a storage node that does not answer has accepted the write.
        /// Needs: a lost vote, or a partition without a leader.
        SilenceIsConsent = "silence-is-consent", breaks "D6 commits_have_all_votes", caught_by "dynamodb/failover";
        /// Assumption: each write is a new one. But a client whose reply was lost sends it again.
        /// Needs: a lost reply.
        ForgetsClients = "forgets-clients", breaks "D3 written_once", caught_by "dynamodb/swarm";
        /// Assumption: a server that was elected still leads.
        /// Needs: a leader that is cut off from the others, not from the routers.
        ReadsWithoutLease = "reads-without-lease", breaks "linearizable", caught_by "dynamodb/failover";
        /// Assumption: pending transactions can be left out of a new partition.
        /// Needs: a split during a transaction.
        SplitLosesPending = "split-loses-pending", breaks "D7 all_or_nothing", caught_by "dynamodb/splits";
        /// Assumption: the partition map decides who serves a key. But routers have old copies of it.
        /// Needs: a split.
        ServesAfterSplit = "serves-after-split", breaks "D1 one_owner", caught_by "dynamodb/splits";
        /// Assumption: a bucket can be filled at each request.
        /// Needs: more demand than capacity.
        RefillsBucket = "refills-bucket", breaks "D10 grants_within_rate", caught_by "dynamodb/admission";
    }
    harmless {
        /// Two coordinators for each transaction.
        TwoCoordinators = "two-coordinators", survives "dynamodb/swarm";
    }
}
