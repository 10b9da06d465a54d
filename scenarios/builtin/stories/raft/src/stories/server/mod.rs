//! Stories of what surrounds the protocol in a server: its files, its calls and its connections.

mod admin_calls;
mod calls;
mod damage;
mod deposed;
mod disk_errors;
mod disks;
mod follower;
mod host;
mod large;
mod peers;
mod scripted_leader;
mod settings;

use stormglass_harness::Story;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    let mut stories = disks::stories();
    stories.extend(follower::stories());
    stories.extend(disk_errors::stories());
    stories.extend(damage::stories());
    stories.extend(large::stories());
    stories.extend(calls::stories());
    stories.extend(deposed::stories());
    stories.extend(peers::stories());
    stories.extend(settings::stories());
    stories.extend(admin_calls::stories());
    stories
}
