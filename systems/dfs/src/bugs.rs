//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "dfs" Bug {
        /// Assumption: a call that arrives is a new one.
        /// Needs: a lost reply.
        ExecutesAgain = "executes-again", breaks "F1 calls_are_executed_once", caught_by "dfs/files";

        /// Assumption: the disk will have it soon.
        /// Needs: a power loss after a reply.
        AnswersBeforeFsync = "answers-before-fsync",
            breaks "F2 replies_survive_crashes", caught_by "dfs/files";

        /// Assumption: what was right a moment ago still is.
        /// Needs: a client that opens a file soon after another one has closed it.
        OpensUnchecked = "opens-unchecked", breaks "linearizable", caught_by "dfs/files";

        /// Assumption: clients can be told after the change.
        /// Needs: a client with a copy.
        BreaksLate = "breaks-late", breaks "F3 promises_are_kept", caught_by "dfs/files";

        /// Assumption: a server that has just started has promised nothing.
        /// Needs: a restart soon after a promise.
        ForgetsPromises = "forgets-promises", breaks "F3 promises_are_kept", caught_by "dfs/files";

        /// Assumption: the server will tell the client if a copy is no longer right.
        /// Needs: a client that the server does not reach.
        TrustsExpired = "trusts-expired", breaks "F3 promises_are_kept", caught_by "dfs/files";

        /// Assumption: a copy that arrives is right.
        /// Needs: a promise that is broken before the reply with it arrives.
        IgnoresEarlyBreaks = "ignores-early-breaks",
            breaks "F3 promises_are_kept", caught_by "dfs/files";

        /// Assumption: nodes will soon have deleted their copies.
        /// Needs: a slow reader.
        WritesEarly = "writes-early",
            breaks "D1 one_writer_or_many_readers", caught_by "dfs/shared_memory";

        /// Assumption: a reader that gets a page does not change who has it.
        /// Needs: a read, and a write by another node.
        ForgetsReaders = "forgets-readers",
            breaks "D1 one_writer_or_many_readers", caught_by "dfs/shared_memory";

        /// Assumption: messages arrive in their order.
        /// Needs: a repeated message that arrives late.
        IgnoresGrants = "ignores-grants", breaks "linearizable", caught_by "dfs/shared_memory";

        /// Assumption: a page that was sent has arrived.
        /// Needs: a lost reply.
        NeverConfirms = "never-confirms",
            breaks "D1 one_writer_or_many_readers", caught_by "dfs/shared_memory";
    }
    harmless {
        /// Clients check their copies although there is a promise.
        ChecksPromised = "checks-promised", survives "dfs/files";
    }
}
