//! The wrong code behind the planted bugs of controllers.

use std::time::Duration;

use stormglass_base::retry::Tries;

use super::{Bug, Bugs};
use crate::message::{Gid, Shard};

/// Returns whether a controller replaces a configuration that another has posted: [`Bug::PostsOverAnother`],
/// [`Bug::TrustsItsLease`].
pub(crate) fn replaces_posted(bugs: Bugs, has_lease: bool) -> bool {
    bugs.has(Bug::PostsOverAnother) || has_lease && bugs.has(Bug::TrustsItsLease)
}

/// Returns whether a controller replaces a current configuration that is as new as its own: [`Bug::PublishesThePast`],
/// [`Bug::TrustsItsLease`].
pub(crate) fn replaces_newer(bugs: Bugs, has_lease: bool) -> bool {
    bugs.has(Bug::PublishesThePast) || has_lease && bugs.has(Bug::TrustsItsLease)
}

/// Changes the order in which shards move: [`Bug::MovesBackwards`].
pub(crate) fn order_moves(bugs: Bugs, mut moves: Vec<(Shard, Gid, Gid)>) -> Vec<(Shard, Gid, Gid)> {
    if bugs.has(Bug::MovesBackwards) {
        moves.reverse();
    }
    moves
}

/// Returns the usual timeout for a message that may be large: [`Bug::WaitsAlike`].
pub(crate) fn transfer_timeout(bugs: Bugs, tries: &Tries) -> Option<Duration> {
    bugs.has(Bug::WaitsAlike).then(|| tries.reply())
}
