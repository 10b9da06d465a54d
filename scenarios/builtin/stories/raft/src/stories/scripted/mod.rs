//! Stories of one server whose peers the story plays. It decides when each message arrives, and reads all that the server
//! sends.
//!
//! In a cluster most mistakes are hidden by a heartbeat, a timeout or another election, at the cost of time and messages. Here
//! the timers are far apart, so that it shows which of them made the server act.

mod calls;
mod changes;
mod elections;
mod follower;
mod histories;
mod leader;
mod peers;
mod script;
mod snapshots;
mod timers;

use stormglass_harness::Story;

pub(super) fn stories() -> Vec<Story> {
    let stories = [
        Story::new(
            "raft/script_voter",
            "A server votes by the rules of Figure 2, and its pre-vote predicts its vote",
            elections::voter,
        ),
        Story::new(
            "raft/script_candidate",
            "A server campaigns only when it should, asks only as often as needed, and wins with a majority",
            elections::candidate,
        ),
        Story::new(
            "raft/script_follower",
            "A follower says where its log differs, and keeps log, snapshot and configuration consistent",
            follower::story,
        ),
        Story::new(
            "raft/script_leader",
            "A leader sends each follower what it lacks, without delay, once, and within the limits",
            leader::story,
        ),
        Story::new(
            "raft/script_snapshots",
            "A leader sends each chunk of a snapshot once, and only while the follower needs it",
            snapshots::story,
        ),
        Story::new(
            "raft/script_calls",
            "Reads, changes and transfers proceed as soon as the replies permit it, and no sooner",
            calls::story,
        ),
        Story::new(
            "raft/script_timers",
            "Promises, campaigns and a leadership without a quorum last as long as the settings say",
            timers::story,
        ),
        Story::new(
            "raft/script_changes",
            "Any change of the members needs exactly its majorities, and its end is told to those who leave",
            changes::story,
        ),
        Story::new(
            "raft/script_histories",
            "A server works after any series of leaders and configurations, and with high indexes, terms and clocks",
            histories::story,
        ),
    ];
    stories.map(Story::requires_fair_schedule).into()
}
