//! The promises of the system: one function per property.
//!
//! The observer sees each command when any server of a group first applies it. The other servers must do the
//! same later ([`replicas_agree`]). It sees all groups, of which at most one may serve a shard at any time,
//! and remembers what was frozen and where, to detect any loss.
//!
//! A key is written either by versioned puts or by other writes; each kind has its own model in the checker.
//! A clerk never uses the number of a write for another one.

mod answers;
mod configs;
mod ghost;
mod history;
mod moves;
mod observation;
mod operations;
#[cfg(test)]
mod tests;

pub use answers::{decrees_are_carried_out_once, refusals_are_certain};
pub use configs::{balanced_with_fewest_moves, configurations_are_followed, one_controller_works};
pub use ghost::{Counts, Ghost, Held, Phase};
pub use history::{Budget, Verdict, linearizable, unversioned, versioned};
pub use moves::{
    deleted_after_install, executed_once, installed_is_what_was_frozen, no_shard_is_lost,
    old_numbers_change_nothing, one_group_serves, replicas_agree, snapshots_are_whole, versions_are_a_chain,
};
pub use observation::Observation;
pub use operations::{Op, Outcome};

/// The observer of this system.
pub type Probe = stormglass_base::probe::Probe<Ghost>;

/// Checks an observation against the observer's memory. The error describes the violation.
pub type Property = fn(&Ghost, &Observation) -> Result<(), String>;

/// All safety properties that are checked while the system runs. Linearizability is checked afterwards, on
/// the history.
pub const ALL: [(&str, Property); 14] = [
    ("K0 replicas_agree", replicas_agree),
    // K7 comes before K1, so that a lost shard is not reported as one that two groups serve.
    ("K7 no_shard_is_lost", no_shard_is_lost),
    ("K1 one_group_serves", one_group_serves),
    ("K2 old_numbers_change_nothing", old_numbers_change_nothing),
    ("K3 installed_is_what_was_frozen", installed_is_what_was_frozen),
    ("K4 deleted_after_install", deleted_after_install),
    ("K5 configurations_are_followed", configurations_are_followed),
    ("K6 versions_are_a_chain", versions_are_a_chain),
    ("K8 balanced_with_fewest_moves", balanced_with_fewest_moves),
    ("K9 executed_once", executed_once),
    ("K10 snapshots_are_whole", snapshots_are_whole),
    ("K11 refusals_are_certain", refusals_are_certain),
    ("K12 decrees_are_carried_out_once", decrees_are_carried_out_once),
    ("K13 one_controller_works", one_controller_works),
];
