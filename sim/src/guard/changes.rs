//! Decides whether the code in a world may create, overwrite or remove a file on the host.

use std::path::PathBuf;
use std::sync::OnceLock;

use super::is_guarded;

/// What a call does to the file at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// Creates it or appends to it: nothing is lost.
    Add,
    /// Overwrites its content or its attributes, and may create it.
    Write,
    /// Removes its name.
    Remove,
}

/// The answer to a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Permission {
    Granted,
    /// The call fails, and the run continues: a destructor is not at fault.
    Denied,
    /// The call fails with a finding.
    Refused,
    /// The same, in a world whose nodes have threads of their own already.
    RefusedOnThreads,
}

/// The host file that an intercepted call is about to change.
pub(crate) struct RealFile {
    /// The absolute path, without links above its last part.
    pub(crate) path: PathBuf,
    /// The path that the same call would name on the disk of a node.
    pub(crate) on_disk: PathBuf,
}

/// Decides about a change of the file that the second argument finds. Returns `None` if no world runs. While it runs, the
/// thread counts as outside of the world.
pub(crate) type Rule = fn(Change, &dyn Fn() -> RealFile) -> Option<Permission>;

static RULE: OnceLock<Rule> = OnceLock::new();

/// Sets the rule. Only the first call has an effect.
pub(crate) fn decide_with(rule: Rule) {
    RULE.get_or_init(|| rule);
}

/// Decides whether the running code may change a file.
pub(crate) fn decide(change: Change, file: &dyn Fn() -> RealFile) -> Permission {
    let without_world = if is_guarded() { Permission::Refused } else { Permission::Granted };
    RULE.get().and_then(|rule| rule(change, file)).unwrap_or(without_world)
}
