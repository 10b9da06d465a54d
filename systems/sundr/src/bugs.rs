//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "sundr" Bug {
        /// Assumption: a history whose signatures are right is the right one.
        /// Needs: a server that shows an old history.
        ForgetsOwnVersion = "forgets-own-version",
            breaks "U2 versions_grow", caught_by "sundr/lying_server";

        /// Assumption: of two histories, the one with more operations contains the other.
        /// Needs: a server that joins two histories that it had told to different users.
        ComparesSums = "compares-sums",
            breaks "U4 forks_never_join", caught_by "sundr/lying_server";

        /// Assumption: the i-handles stand for all that matters, so that only they need a signature.
        /// Needs: a server that combines an old i-handle with a new version.
        SignsHandlesOnly = "signs-handles-only",
            breaks "U5 fetches_see_the_last", caught_by "sundr/lying_server";

        /// Assumption: the server returns the block with the digest that was asked for.
        /// Needs: a server that returns another one.
        TrustsBlocks = "trusts-blocks",
            breaks "U1 content_is_genuine", caught_by "sundr/lying_server";

        /// Assumption: users change only files that are theirs.
        /// Needs: a user who conspires with the server.
        TrustsUsers = "trusts-users",
            breaks "U1 content_is_genuine", caught_by "sundr/lying_server";

        /// Assumption: an alarm is over when the server shows the right history again.
        /// Needs: a server that lies once.
        Forgives = "forgives",
            breaks "U7 alarms_are_final", caught_by "sundr/lying_server";

        /// Assumption: what a user has signed will be on its disk soon enough.
        /// Needs: a client that loses power after it has sent a message.
        SendsBeforeForce = "sends-before-force",
            breaks "U3 signed_once", caught_by "sundr/restarts";

        /// Assumption: an operation that was interrupted by a crash has not taken place.
        /// Needs: a crash of a client after it has announced one.
        ForgetsUnfinished = "forgets-unfinished",
            breaks "U3 signed_once", caught_by "sundr/restarts";

        /// Assumption: a structure has to contain the i-handles that the operation changes.
        /// Needs: another operation of a user that has changed a file of a group.
        DropsGroupHandles = "drops-group-handles",
            breaks "U5 fetches_see_the_last", caught_by "sundr/shared_files";

        /// Assumption: an operation that has not ended has no effect yet.
        /// Needs: two users that change files of one group at the same time.
        IgnoresPending = "ignores-pending",
            breaks "U5 fetches_see_the_last", caught_by "sundr/shared_files";

        /// Assumption: who announces a change will sign it.
        /// Needs: a user that reads a file while another one changes it.
        ReadsPending = "reads-pending",
            breaks "U8 only_signed_is_read", caught_by "sundr/shared_files";

        /// Assumption: a repeated announcement can be answered like a new one.
        /// Needs: a lost reply.
        TellsPresent = "tells-present",
            breaks "U6 no_false_alarm", caught_by "sundr/swarm";

        /// Assumption: the server can forget what has not ended.
        /// Needs: a server that restarts during an operation.
        ForgetsAnnounced = "forgets-announced",
            breaks "U6 no_false_alarm", caught_by "sundr/restarts";

        /// Assumption: who has been told the history needs to hear no more.
        /// Needs: a user that waits for the signature of another one.
        KeepsReadersWaiting = "keeps-readers-waiting",
            breaks "live", caught_by "sundr/shared_files";
    } harmless {
        /// A client reads each block from the server again.
        ReadsAgain = "reads-again", survives "sundr/swarm";
    }
}
