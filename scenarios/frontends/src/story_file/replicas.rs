//! Finds the nodes that replicate the same data, also if each has its own table or service.

use super::faults::{Storm, positions_of};
use super::member::Member;
use super::schema::{File, StoryFileError, forbid};

/// The smallest group that works without one of its members.
const QUORUM_GROUP: usize = 3;

/// The endings of the arguments that tell the programs of one interpreter apart.
const SCRIPTS: [&str; 8] = [".py", ".js", ".mjs", ".ts", ".jar", ".rb", ".pl", ".sh"];

pub(super) struct Replicas {
    /// The name of each node's group.
    pub(super) groups: Vec<String>,
    /// What was guessed, which matters to the check `progress`.
    pub(super) guesses: Vec<Guess>,
    /// The groups for which the story has only the names of their nodes.
    pub(super) guessed: Vec<String>,
    /// Whether the story has `replicas = []`, as one with shards does.
    pub(super) are_ruled_out: bool,
}

/// What was assumed about the nodes with these names.
pub(super) enum Guess {
    Replicas(String),
    /// They run one program, but their names do not suggest a group.
    Unsure(String),
}

impl Replicas {
    pub(super) fn new(file: &File, nodes: &[Member], storm: &Storm) -> Result<Replicas, StoryFileError> {
        let groups = nodes.iter().map(|node| node.host.group.clone()).collect();
        let are_ruled_out = file.replicas.as_ref().is_some_and(Vec::is_empty);
        let (mut replicas, mut listed) =
            (Replicas { groups, guesses: Vec::new(), guessed: Vec::new(), are_ruled_out }, Vec::new());
        for list in file.replicas.iter().flatten() {
            let members = positions_of(list, nodes)?;
            if let Some(twice) = members.iter().find(|at| listed.contains(*at)) {
                return Err(StoryFileError::at(
                    list,
                    format!("`{}` is in two lists of `replicas`", nodes[*twice].host.name),
                ));
            }
            replicas.join(nodes, &members);
            listed.extend(members);
        }
        if file.replicas.is_none() {
            replicas.guess(nodes, storm.minority_stays_down.is_some());
        }
        for table in file.node.iter().filter(|table| table.count.is_none()) {
            let own = nodes.iter().position(|node| node.host.group == *table.name.get_ref());
            let is_compared =
                |at: usize| replicas.group_of(at).filter(|it| nodes[*it].state.is_some()).count() > 1;
            forbid(
                table.state.as_ref().filter(|_| !own.is_some_and(is_compared)),
                "`state` compares replicas, so it needs `count`, or other `replicas` that have it",
            )?;
        }
        Ok(replicas)
    }

    /// Returns the positions of the nodes in the group of this one.
    fn group_of(&self, position: usize) -> impl Iterator<Item = usize> {
        (0..self.groups.len()).filter(move |at| self.groups[*at] == self.groups[position])
    }

    fn join(&mut self, nodes: &[Member], members: &[usize]) {
        let name = names(nodes, members);
        members.iter().for_each(|at| self.groups[*at].clone_from(&name));
    }

    /// If the story states that it `tolerates_minority`, and no table can, the names of the nodes do not matter.
    fn guess(&mut self, nodes: &[Member], tolerates_minority: bool) {
        let ignores_names =
            tolerates_minority && (0..nodes.len()).all(|at| self.group_of(at).count() < QUORUM_GROUP);
        let mut ungrouped =
            Vec::from_iter((0..nodes.len()).filter(|at| ignores_names || self.group_of(*at).count() == 1));
        for node in nodes {
            let mut alike = ungrouped.clone();
            alike.retain(|at| !nodes[*at].is_job && have_one_program(node, &nodes[*at]));
            let mut members = alike.clone();
            members.retain(|at| ignores_names || stem(node) == stem(&nodes[*at]));
            if members.len() >= QUORUM_GROUP {
                self.join(nodes, &members);
                ungrouped.retain(|at| ignores_names || !members.contains(at));
                let names = names(nodes, &members);
                self.guessed.extend((!tolerates_minority).then(|| names.clone()));
                self.guesses.push(Guess::Replicas(names));
            } else if alike.len() >= QUORUM_GROUP {
                self.guesses.push(Guess::Unsure(names(nodes, &alike)));
            }
        }
    }
}

fn names(nodes: &[Member], positions: &[usize]) -> String {
    Vec::from_iter(positions.iter().map(|at| nodes[*at].host.name.as_str())).join(", ")
}

fn have_one_program(one: &Member, other: &Member) -> bool {
    let script = |node: &Member| {
        node.run.arguments.iter().find(|it| SCRIPTS.iter().any(|end| it.ends_with(end))).cloned()
    };
    one.run.name == other.run.name
        && script(one) == script(other)
        && one.base.as_ref().map(|it| &it.image) == other.base.as_ref().map(|it| &it.image)
}

/// Returns the name of a node's table without its number.
pub(super) fn stem(node: &Member) -> &str {
    node.host.group.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches(['-', '_'])
}
