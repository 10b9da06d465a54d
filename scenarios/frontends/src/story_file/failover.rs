//! The key `failover` of a node.

use std::collections::BTreeSet;

use serde::Deserialize;
use toml::Spanned;

use super::schema::{Group, StoryFileError, Words};
use super::setup::{hosts, is_host_name};

/// A host name that points to one copy of a node at a time.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table, such as { name = \"primary\" }")]
pub(super) struct FailoverTable {
    /// The host name, which at first points to the first copy.
    pub(super) name: Spanned<String>,
    /// A command that runs on the copy that gets the name.
    pub(super) promote: Option<Words>,
    /// A command that runs on the copy that loses the name, if it is up.
    pub(super) demote: Option<Words>,
}

/// Checks the host name of a failover, and adds it to the `names` that are taken.
pub(super) fn validate_failover(node: &Group, names: &mut BTreeSet<String>) -> Result<(), StoryFileError> {
    let Some(name) = node.failover.as_ref().map(|it| &it.name) else { return Ok(()) };
    let text = name.get_ref().to_lowercase();
    if hosts(node).count() < 2 {
        return Err(StoryFileError::at(name, "`failover` needs a `count` of at least 2"));
    }
    if !text.split('.').all(is_host_name) || ["world", "localhost"].contains(&&*text) || !names.insert(text) {
        return Err(StoryFileError::at(
            name,
            "the `name` of a failover must be a host name that nothing else has",
        ));
    }
    Ok(())
}
