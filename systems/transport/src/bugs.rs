//! The planted bugs.

use stormglass_base::known_bugs;

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "transport" Bug {
        /// Assumption: the network's own checksum is enough.
        /// Needs: a damaged datagram.
        IgnoresChecksum = "ignores-checksum", breaks "T1 read_as_written", caught_by "transport/messages";

        /// Assumption: a message that was acknowledged does not arrive again. But the acknowledgement can be lost.
        /// Needs: a lost or late acknowledgement, or a duplicate.
        ReadsCopies = "reads-copies", breaks "T1 read_as_written", caught_by "transport/messages";

        /// Assumption: the window limits how many messages are not acknowledged. But the other end must keep all those
        /// that arrive before the oldest one.
        /// Needs: the loss of one message while later ones are acknowledged.
        CountsUnacknowledged = "counts-unacknowledged", breaks "T2 within_window", caught_by "transport/messages";

        /// Assumption: each `Connect` comes from a new client.
        /// Needs: a lost `Accept`, or a duplicate.
        ConnectsAgain = "connects-again", breaks "T3 one_connection", caught_by "transport/messages";

        /// Assumption: what was sent will arrive.
        /// Needs: `close` after a message that is lost.
        ClosesAfterSending = "closes-after-sending", breaks "T4 closed_after_delivery", caught_by "transport/messages";

        /// Assumption: a message that has arrived can be acknowledged. But there may be no room for it.
        /// Needs: a slow reader.
        AcknowledgesDropped = "acknowledges-dropped", breaks "T5 acknowledged_is_kept", caught_by "transport/messages";

        /// Assumption: a connection on which something happens is alive. But this end's own messages prove nothing.
        /// Needs: messages to an end that is gone.
        HearsItself = "hears-itself", breaks "live", caught_by "transport/silence";

        /// Assumption: an end without messages need not say anything.
        /// Needs: a connection without messages.
        ForgetsReminders = "forgets-reminders", breaks "an idle connection stays open", caught_by "transport/silence";

        /// Assumption: the replies to the last few clients are enough, since copies come soon.
        /// Needs: several clients, and a lost connection.
        KeepsFewReplies = "keeps-few-replies", breaks "linearizable", caught_by "transport/exactly_once";

        /// Assumption: a reply may leave before the log is synced, since the power seldom fails.
        /// Needs: a power loss after the reply.
        RepliesBeforeSync = "replies-before-sync", breaks "linearizable", caught_by "transport/exactly_once";

        /// Assumption: the server remembers all calls. But one that has restarted has forgotten those that may be executed at
        /// most once.
        /// Needs: a crash of the server between the execution and the reply.
        IgnoresIncarnation = "ignores-incarnation", breaks "linearizable", caught_by "transport/at_most_once";
    }
    harmless {
        /// Each message is acknowledged twice.
        AcknowledgesTwice = "acknowledges-twice", survives "transport/messages";
    }
}
