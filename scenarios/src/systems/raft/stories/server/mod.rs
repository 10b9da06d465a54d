//! Stories of what surrounds the protocol in a server: its files, its calls and its connections.

mod disks;

use crate::Story;

/// Returns the stories, in the order in which to read them.
pub(super) fn stories() -> Vec<Story> {
    disks::stories()
}
