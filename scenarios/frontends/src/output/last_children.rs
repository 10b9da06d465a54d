//! Finds the commands on which a script has based its exit, as `grep -q` in a check that prints no reason.

use std::collections::BTreeMap;

use stormglass_harness::internal::ChildCommand;
use stormglass_sim::process::{ChildEnd, Exit};

use super::MAX_LINE;
use super::text::{is_listed, is_shell};

/// The number of children that are kept. The latest failed one stays in addition.
const MAX_CHILDREN: usize = 100;

/// The programs that a script starts for their effect. If one succeeds, it is not what the script has tested.
const ACTIONS: &str = "chmod cp date echo kill ln mkdir mktemp mv printf rm rmdir sleep sync touch true";

/// The children of one start of a program, by pid. Unlike the order of their ends, that of their pids is the script's.
#[derive(Default)]
pub(super) struct LastChildren {
    children: BTreeMap<i32, Child>,
}

struct Child {
    /// It is `None` for a subshell, which only passes a failure on.
    command: Option<ChildCommand>,
    parent_pid: i32,
    input: Option<u64>,
    has_failed: bool,
    /// Whether a script uses this command as a test, by reading its exit code or its output.
    is_question: bool,
}

impl LastChildren {
    pub(super) fn note_line(&mut self) {
        let commands = self.children.values_mut().filter_map(|child| child.command.as_mut());
        commands.for_each(|command| command.follows_output = false);
    }

    pub(super) fn note_end(&mut self, end: &ChildEnd) {
        let command = command_of(end);
        if let Some(command) = command.as_ref().filter(|_| end.exit.is_success()) {
            // Whether a first try fails depends on the seed.
            let is_same =
                |other: &ChildCommand| other.name == command.name && other.arguments == command.arguments;
            let earlier = self.children.values_mut().filter(|it| it.command.as_ref().is_some_and(is_same));
            earlier.for_each(|child| child.has_failed = false);
        }
        let is_of_shell = end.parent.as_deref().is_some_and(|name| is_shell(name) || name.ends_with(".sh"));
        let child = Child {
            parent_pid: end.parent_pid,
            input: end.plumbing.input,
            has_failed: command.is_some() && !end.exit.is_success(),
            is_question: is_of_shell
                && matches!(end.exit, Exit::Code(_))
                && command.as_ref().is_some_and(|it| !is_listed(&it.name, ACTIONS)),
            command,
        };
        self.children.insert(end.pid, child);
        if self.children.len() > MAX_CHILDREN {
            let failed = self.last(|child| child.has_failed);
            let oldest = self.children.keys().copied().find(|pid| Some(*pid) != failed);
            oldest.and_then(|pid| self.children.remove(&pid));
        }
    }

    /// Returns the last child that has failed, and the last one whose output a builtin such as `[` may have compared.
    /// Each comes with the earlier stages of its pipeline.
    pub(super) fn commands(&self) -> Vec<ChildCommand> {
        let mut commands = BTreeMap::new();
        for last in [self.last(|it| it.has_failed), self.last(|it| it.is_question)].into_iter().flatten() {
            let follows_output = self.children[&last].command.as_ref().is_some_and(|it| it.follows_output);
            for pid in std::iter::successors(Some(last), |pid| self.previous_stage(*pid)) {
                let command = self.children[&pid].command.clone();
                commands.extend(command.map(|command| (pid, ChildCommand { follows_output, ..command })));
            }
        }
        commands.into_values().collect()
    }

    fn last(&self, is_wanted: impl Fn(&Child) -> bool) -> Option<i32> {
        self.children.iter().rfind(|(_, child)| is_wanted(child)).map(|(pid, _)| *pid)
    }

    /// A child reads from the sibling before it, unless both have inherited their input.
    fn previous_stage(&self, pid: i32) -> Option<i32> {
        let child = &self.children[&pid];
        let (pid, sibling) = self.children.range(..pid).rfind(|(_, it)| it.parent_pid == child.parent_pid)?;
        (child.input.is_some() && child.input != sibling.input).then_some(*pid)
    }
}

fn command_of(end: &ChildEnd) -> Option<ChildCommand> {
    // The name of a shell depends on the host, as does the version in `python3.12`.
    let name = match end.name.rsplit('/').next().unwrap_or_default() {
        name if end.command_line.is_none() && (is_shell(name) || name.ends_with(".sh")) => return None,
        name if is_shell(name) => "sh",
        name if name.contains('.') => name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'),
        name => name,
    };
    let line = end.command_line.as_deref().unwrap_or_default();
    let line = String::from_utf8_lossy(&line[..line.len().min(MAX_LINE)]);
    // The last stage of a pipeline may print this child's output before or after its end.
    let has_printed = end.has_printed_last || end.piped_output.iter().flatten().any(|text| !text.is_empty());
    Some(ChildCommand {
        name: name.to_owned(),
        arguments: Vec::from_iter(line.split_terminator('\0').skip(1)).join(" "),
        follows_output: !has_printed && matches!(end.exit, Exit::Code(_)),
    })
}
