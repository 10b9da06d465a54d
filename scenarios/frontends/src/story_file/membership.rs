//! The key `membership` of a node.

use serde::Deserialize;
use stormglass_harness::cluster::Membership;
use stormglass_harness::internal::cluster::MemberChange;

use super::schema::{Group, StoryFileError, Words, forbid};
use super::setup::hosts;

/// How the copies of a node leave and join their cluster.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table with `leave` and `join`")]
pub(super) struct MembershipTable {
    /// A command that removes the copy `{name}`. It is repeated on the members until it succeeds.
    pub(super) leave: Words,
    /// A command that adds the copy `{name}`. It is repeated on the members until it succeeds.
    pub(super) join: Words,
    /// The program of a copy that joins, if that is not the `run` of its table.
    pub(super) run: Option<Words>,
    /// The number of copies, at the end of the table, that stay down until they join.
    #[serde(default)]
    pub(super) spares: u32,
    /// Whether a copy keeps its disk when it joins again.
    #[serde(default)]
    keep_data: bool,
    /// Whether a copy starts only after `join`, with the lines `NAME=value` of its output as environment variables.
    #[serde(default)]
    start_after_join: bool,
}

impl MembershipTable {
    pub(super) fn rules(&self) -> Membership {
        let rules = Membership::default().spares(self.spares as usize);
        let rules = if self.keep_data { rules.keep_data() } else { rules };
        if self.start_after_join { rules.start_after_join() } else { rules }
    }
}

pub(super) fn validate_membership(nodes: &[Group]) -> Result<(), StoryFileError> {
    let mut tables = nodes.iter().filter_map(|node| Some((node, node.membership.as_ref()?)));
    let Some((node, table)) = tables.next() else { return Ok(()) };
    forbid(tables.next().map(|(_, other)| &other.leave), "only one [[node]] can have `membership`")?;
    if hosts(node).count() < 2 || hosts(node).all(|host| host.is_spare) {
        return Err(StoryFileError::at(
            &table.leave,
            "`membership` needs a `count` of at least 2, and fewer `spares` than that",
        ));
    }
    let first = &node.first;
    if !table.keep_data && (first.setup.is_some() || first.started.is_some() || !first.env.is_empty()) {
        let why = "the first copy would found a second cluster when it joins with an empty disk: `first` can only have `run` here";
        return Err(StoryFileError::at(&table.join, why));
    }
    forbid(
        table.run.as_ref().and(node.upgrade.as_ref()),
        "`upgrade` would replace the `run` of `membership`, so give only one",
    )?;
    let namesake =
        nodes.iter().flat_map(|node| &node.commands).find(|(name, _)| MemberChange::named(name).is_some());
    forbid(
        namesake.map(|(_, words)| words),
        "in a story with `membership`, no command can be called `leave` or `join`",
    )
}
