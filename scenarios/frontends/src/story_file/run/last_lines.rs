//! Keeps the last lines that each program printed, for the message of a stalled or undecided run.

use std::cell::RefCell;
use std::collections::BTreeMap;

use stormglass_sim::process::Program;

use crate::output::Recent;
use crate::story_file::member::Member;

/// The most programs whose last lines a witness has.
const MAX_QUOTED: usize = 7;

pub(super) struct Output {
    nodes: &'static [Member],
    recent: RefCell<BTreeMap<&'static str, Recent>>,
}

impl Output {
    pub(super) fn new(nodes: &'static [Member]) -> Output {
        Output { nodes, recent: RefCell::default() }
    }

    /// Keeps the last lines of a program that runs as the node or client `name`.
    pub(super) fn listen(&self, name: &'static str, program: Program) -> Program {
        self.recent.borrow_mut().entry(name).or_default().listen(program)
    }

    /// Returns what two of these clients and the nodes have last printed. Each line follows a line break.
    pub(super) fn last_lines(&self, clients: &[String]) -> String {
        let recent = self.recent.borrow();
        let names = clients.iter().take(2).chain(self.nodes.iter().map(|node| &node.host.name));
        let quoted = names.take(MAX_QUOTED).filter_map(|name| Some(recent.get(name.as_str())?.text(name)));
        quoted.collect::<String>() + self.advice()
    }

    /// Returns a line of advice on a failure, if the output calls for one.
    pub(super) fn advice(&self) -> &'static str {
        match self.recent.borrow().values().any(Recent::doubts_certificate) {
            true => {
                "\na certificate is not valid at the time of the nodes: set that at the top of the file, as in date = \"2026-01-31\""
            }
            false => "",
        }
    }
}
