//! Stories of Raft.
//!
//! Most of them run servers with a [checksum machine](checksum_machine), which compares the servers' states
//! after every entry. Some run the replicated list with clients, whose history is checked for
//! linearizability.

pub(crate) mod accidents;
pub(crate) mod background;
mod checksum_machine;
pub(crate) mod cluster;
mod costs;
mod generic;
pub(crate) mod lab;
mod leaders;
mod losses;
mod membership;
mod messages;
mod operator;
mod partitions;
mod rare_pairs;
mod reads;
mod recovery;
pub(crate) mod replacements;
mod scripted;
mod server;
mod snapshots;
mod statuses;
pub(crate) mod swarm;

use stormglass_harness::Story;

/// Returns all stories, in the order in which to read them.
pub(crate) fn stories() -> Vec<Story> {
    let mut stories = leaders::stories();
    stories.extend(messages::stories());
    stories.extend(partitions::stories());
    stories.extend(reads::stories());
    stories.extend(server::stories());
    stories.extend(snapshots::stories());
    stories.extend(membership::stories());
    stories.extend(operator::stories());
    stories.push(costs::story());
    stories.extend(rare_pairs::stories());
    stories.extend(losses::stories());
    stories.extend(scripted::stories());
    stories.push(swarm::story());
    stories.push(generic::story());
    stories.extend(stormglass_labs::raft::stories::<lab::LabRaft>("raft"));
    stories
}
