//! Planted bugs of the server, and the wrong variants of the code.

use std::collections::BTreeMap;

use stormglass_base::known_bugs;

use crate::message::{Command, RequestId};
use crate::protocol::{Arrival, Session};

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "kvonce" Bug {
        /// Assumption: a clerk has one operation at a time, so its last reply answers its resend.
        /// But the first message of this operation may have been lost; the last reply is to the operation
        /// before.
        /// Needs: a lost request after an earlier write of the same clerk.
        ReplyCacheWithoutSequence = "reply-cache-without-sequence",
            breaks "O2 answered_means_executed", caught_by "kvonce/lost_messages";

        /// Assumption: a reply that was sent need not be kept; the number alone identifies a resend.
        /// But the clerk resends because the reply was lost, and gets an empty one.
        /// Needs: a lost reply to an Append.
        ReplyDroppedAtOnce = "reply-dropped-at-once",
            breaks "O3 append_returns_the_value_before", caught_by "kvonce/lost_messages";

        /// Assumption: only a Put can arrive twice; an Append is always new.
        /// Needs: an Append whose reply is lost or whose request is duplicated.
        AppendsAgain = "appends-again",
            breaks "O1 executed_at_most_once", caught_by "kvonce/lost_messages";

        /// Assumption: a clerk that has moved on sends no old requests, so only its last number must be
        /// compared.
        /// But the network may still hold a copy of an old request.
        /// Needs: a duplicated or resent request, one copy of which arrives after the clerk's next write.
        ExecutesLateCopies = "executes-late-copies",
            breaks "O1 executed_at_most_once", caught_by "kvonce/late_copies";

        /// Assumption: the next write will replace the reply, so it need not be freed.
        /// But the clerk may only read from now on, and its last reply may be ten megabytes long.
        /// Needs: a clerk that reads after it has written.
        KeepsAcknowledged = "keeps-acknowledged",
            breaks "O4 acknowledged_replies_are_freed", caught_by "kvonce/many_clerks";

        /// Assumption: every clerk needs an entry in the table. One that only reads does not.
        /// Needs: a clerk that reads and has never written.
        RemembersReaders = "remembers-readers",
            breaks "O5 gets_leave_no_state", caught_by "kvonce/many_clerks";
    }
}

/// Returns how a planted bug classifies a write of a clerk that has written before, given the right answer.
pub(super) fn classify(bugs: Bugs, command: &Command, right: Arrival) -> Arrival {
    if command.by().resend && bugs.has(Bug::ReplyCacheWithoutSequence) {
        return Arrival::Repeated;
    }
    let is_append = matches!(command, Command::Append(_));
    let executes_again = (is_append && bugs.has(Bug::AppendsAgain))
        || (right == Arrival::Late && bugs.has(Bug::ExecutesLateCopies));
    if executes_again { Arrival::New } else { right }
}

/// Changes the table as a planted bug does when a Get arrives. Returns whether the clerk's last reply is
/// kept.
pub(super) fn keeps_reply(bugs: Bugs, sessions: &mut BTreeMap<u64, Session>, by: RequestId) -> bool {
    if bugs.has(Bug::RemembersReaders) {
        sessions.entry(by.clerk).or_insert(Session { sequence: 0, reply: None });
    }
    bugs.has(Bug::KeepsAcknowledged)
}
