//! Finds the nodes that replicate the same data, also if each has its own table or service.

use super::faults::{Storm, positions_of};
use super::member::Member;
use super::schema::{File, Mistake};

/// The smallest group that works without one of its members.
const QUORUM_GROUP: usize = 3;

/// Returns the name of each node's group.
pub(super) fn groups(file: &File, nodes: &[Member], storm: Option<&Storm>) -> Result<Vec<String>, Mistake> {
    let mut groups = Vec::from_iter(nodes.iter().map(|node| node.host.group.clone()));
    let mut join = |members: &[usize]| {
        let name = Vec::from_iter(members.iter().map(|at| nodes[*at].host.name.as_str())).join("+");
        members.iter().for_each(|at| groups[*at].clone_from(&name));
    };
    if let Some(lists) = &file.replicas {
        let mut listed = Vec::new();
        for list in lists {
            let members = positions_of(list, nodes)?;
            if let Some(twice) = members.iter().find(|at| listed.contains(*at)) {
                return Err(Mistake::at(
                    list,
                    format!("`{}` is in two lists of `replicas`", nodes[*twice].host.name),
                ));
            }
            join(&members);
            listed.extend(members);
        }
        return Ok(groups);
    }
    let copies = |node: &Member| nodes.iter().filter(|it| it.host.group == node.host.group).count();
    let is_candidate = |node: &Member| copies(node) < QUORUM_GROUP && !node.is_job;
    // This setting states that the system tolerates the loss of a minority, so the names do not matter.
    let claims_quorum = storm.is_some_and(|it| it.minority_stays_down.is_some());
    for node in nodes.iter().filter(|node| is_candidate(node)) {
        let is_alike = |other: &Member| {
            is_candidate(other)
                && have_one_program(node, other)
                && (claims_quorum || stem(node) == stem(other))
        };
        let members = Vec::from_iter((0..nodes.len()).filter(|at| is_alike(&nodes[*at])));
        if members.len() >= QUORUM_GROUP {
            join(&members);
        }
    }
    Ok(groups)
}

fn have_one_program(one: &Member, other: &Member) -> bool {
    one.run.name == other.run.name
        && one.base.as_ref().map(|it| &it.image) == other.base.as_ref().map(|it| &it.image)
}

/// Returns the name of a node's table without its number.
pub(super) fn stem(node: &Member) -> &str {
    node.host.group.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches(['-', '_'])
}
