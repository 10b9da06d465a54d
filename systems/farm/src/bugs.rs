//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "farm" Bug {
        /// Assumption: an object that is only read needs no check, since this transaction does not write it.
        /// Needs: another transaction that writes it in the meantime.
        SkipsValidation = "skips-validation",
            breaks "serializable", caught_by "farm/contention";

        /// Assumption: the order of validation and locks does not matter.
        /// Needs: two transactions that each write what the other has read.
        ValidatesBeforeLock = "validates-before-lock",
            breaks "serializable", caught_by "farm/contention";

        /// Assumption: an object that is free can be locked.
        /// Needs: another transaction that has written it since it was read.
        LocksAnyVersion = "locks-any-version",
            breaks "F2 a_version_has_one_writer", caught_by "farm/contention";

        /// Assumption: when all backups have the transaction, its commit is safe. But if they fail, its primary knows only
        /// that the objects were locked.
        /// Needs: nothing but a commit.
        AnswersBeforePrimary = "answers-before-primary",
            breaks "F3 answers_are_durable", caught_by "farm/contention";

        /// Assumption: an acknowledgement is one, also after a change of the configuration. But the log may have been drained
        /// before the record arrived.
        /// Needs: a commit during a change of the configuration.
        AcceptsLateAcks = "accepts-late-acks",
            breaks "F4 only_members_answer", caught_by "farm/failures";

        /// Assumption: machines that were removed have stopped.
        /// Needs: one that is cut off from the manager, but not from its clients.
        IgnoresLeases = "ignores-leases",
            breaks "F8 leases_are_outwaited", caught_by "farm/cut_off";

        /// Assumption: a lease begins when the machine learns of it.
        /// Needs: a slow reply of the manager, before the machine is removed.
        LeasesFromReply = "leases-from-reply",
            breaks "F4 only_members_answer", caught_by "farm/cut_off";

        /// Assumption: log records of an earlier configuration can be dropped. But they were already acknowledged.
        /// Needs: a reconfiguration while a machine has unprocessed records in its log.
        DropsLogs = "drops-logs",
            breaks "F5 decisions_are_final", caught_by "farm/failures";

        /// Assumption: a backup that becomes the primary can serve at once. But it has not executed what it has in its log.
        /// Needs: a failed primary.
        OpensEarly = "opens-early",
            breaks "serializable", caught_by "farm/failures";

        /// Assumption: locks belong to the primary, and end with it.
        /// Needs: a transaction in doubt, and another one on its objects.
        ForgetsLocks = "forgets-locks",
            breaks "F13 open_transactions_are_locked", caught_by "farm/failures";

        /// Assumption: a client has its answer only if a primary has the commit. But that may be the machine that has failed.
        /// Needs: a primary that fails between its acknowledgement and the truncation.
        NeedsPrimary = "needs-primary",
            breaks "F5 decisions_are_final", caught_by "farm/failures";

        /// Assumption: a transaction that has all its locks can be committed. But it may not be valid.
        /// Needs: a coordinator that fails between the locks and the validation.
        CommitsLocked = "commits-locked",
            breaks "serializable", caught_by "farm/failures";

        /// Assumption: every backup has all objects.
        /// Needs: two failures, the second one before the new backup has copied the region.
        PromotesIncomplete = "promotes-incomplete",
            breaks "serializable", caught_by "farm/failures";
    } harmless {
        /// Transactions that read one object validate it, too.
        ValidatesAll = "validates-all", survives "farm/contention";
    }
}
