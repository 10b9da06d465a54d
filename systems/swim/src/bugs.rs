//! The planted bugs.

use stormglass_base::known_bugs;

use crate::message::{State, Status, Update};

known_bugs! {
    /// A planted bug: a plausible but wrong assumption.
    "swim" Bug {
        /// Assumption: a member that does not answer has failed. But only the link to it may be down.
        /// Needs: a link that is down between two members.
        AsksNoHelpers = "asks-no-helpers",
            breaks "W7 reachable_members_are_trusted", caught_by "swim/broken_links";

        /// Assumption: a helper that is asked replies, whether the other member has answered it or not.
        /// Needs: a member that fails.
        HelpersVouch = "helpers-vouch", breaks "live", caught_by "swim/costs";

        /// Assumption: members that are alive are heard of, and need not contradict.
        /// Needs: a member that is suspected although it is alive.
        NeverRefutes = "never-refutes", breaks "live", caught_by "swim/partition";

        /// Assumption: a member that answers is certainly alive, whatever is said of the same incarnation.
        /// Needs: a member that is suspected, and old updates about it.
        AliveWins = "alive-wins", breaks "W2 newer_updates_win", caught_by "swim/failures";

        /// Assumption: who hears from a suspected member can refute the suspicion for it.
        /// Needs: a member that is suspected although it is alive.
        RefutesForOthers = "refutes-for-others",
            breaks "W1 members_raise_their_own_incarnation", caught_by "swim/partition";

        /// Assumption: no answer in a whole period is proof enough.
        /// Needs: a member that fails or is cut off.
        ConfirmsAtOnce = "confirms-at-once", breaks "W4 suspects_have_time", caught_by "swim/failures";

        /// Assumption: random members are as good as all in turn.
        /// Needs: time.
        RandomTargets = "random-targets", breaks "W6 all_are_probed_in_turn", caught_by "swim/costs";

        /// Assumption: the more often an update is sent, the better.
        /// Needs: an update.
        SendsForever = "sends-forever", breaks "W5 updates_are_sent_seldom", caught_by "swim/costs";

        /// Assumption: a member that has failed is of no interest. But old updates say that it is alive.
        /// Needs: a member that fails.
        ForgetsAtOnce = "forgets-at-once", breaks "W2 newer_updates_win", caught_by "swim/failures";

        /// Assumption: members that have failed do not come back by themselves.
        /// Needs: a partition that lasts until both sides have declared each other failed.
        GivesUpFaulty = "gives-up-faulty", breaks "live", caught_by "swim/partition";

        /// Assumption: a member that starts is new.
        /// Needs: a restart.
        StartsAtOne = "starts-at-one", breaks "W3 incarnations_outlive_crashes", caught_by "swim/failures";

        /// Assumption: the others notice that a member leaves.
        /// Needs: a member that leaves.
        LeavesSilently = "leaves-silently", breaks "live", caught_by "swim/joining";

        /// Assumption: each interval between heartbeats says something about the next. But after an outage φ accrual then
        /// waits far too long. Needs: a process that fails again after a long outage.
        CountsOutages = "counts-outages", breaks "live", caught_by "swim/heartbeats";
    }
    harmless {
        /// Five members are asked to repeat a ping in place of three.
        MoreHelpers = "more-helpers", survives "swim/swarm";
    }
}

/// Refutes the suspicion of a member that sends a message, in its place.
pub(super) fn refute_for(known: Option<Status>, from: &mut Update) {
    if known == Some(Status { state: State::Suspect, ..from.status }) {
        from.status.incarnation.refutations += 1;
    }
}
