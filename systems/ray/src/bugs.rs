//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "ray" Bug {
        /// Assumption: the owner can learn later who refers to its objects.
        /// Needs: an owner that has no reference left itself.
        BorrowsLate = "borrows-late", breaks "Y1 objects_in_use_exist", caught_by "ray/programs";

        /// Assumption: a reference in a value belongs to the worker that has computed it.
        /// Needs: a value with references.
        ForgetsNested = "forgets-nested", breaks "Y1 objects_in_use_exist", caught_by "ray/programs";

        /// Assumption: messages arrive in their order.
        /// Needs: a message that arrives twice, the second time after the worker has dropped the reference.
        IgnoresOrder = "ignores-order", breaks "live", caught_by "ray/programs";

        /// Assumption: any result of a task is its result.
        /// Needs: an attempt that was abandoned, and whose executor reports late.
        AcceptsOldResults = "accepts-old-results",
            breaks "Y3 results_are_of_the_last_attempt", caught_by "ray/failures";

        /// Assumption: a task that has ended is not needed any more.
        /// Needs: an executor that fails with the only copy of a value.
        ForgetsTasks = "forgets-tasks", breaks "live", caught_by "ray/failures";

        /// Assumption: an owner that does not answer will do so later.
        /// Needs: an owner that fails while others refer to its objects.
        WaitsForFailedOwners = "waits-for-failed-owners", breaks "live", caught_by "ray/failures";

        /// Assumption: an executor that has accepted a task ends it.
        /// Needs: an executor that fails.
        IgnoresFailedExecutors = "ignores-failed-executors", breaks "live", caught_by "ray/failures";

        /// Assumption: workers that end say what they no longer need.
        /// Needs: a worker that fails while it refers to an object of another one.
        KeepsFailedBorrowers = "keeps-failed-borrowers", breaks "live", caught_by "ray/failures";

        /// Assumption: a task that waits is a running task.
        /// Needs: tasks that wait for others on all workers.
        WaitingTasksCount = "waiting-tasks-count", breaks "live", caught_by "ray/programs";

        /// Assumption: a value that is not used does no harm.
        /// Needs: a large value.
        KeepsValues = "keeps-values", breaks "live", caught_by "ray/programs";
    }
    harmless {
        /// All values stay at the workers that have computed them.
        SendsNoValues = "sends-no-values", survives "ray/failures";
    }
}
