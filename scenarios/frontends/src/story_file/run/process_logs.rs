//! Registers a node's processes with the verdict, and says what is expected of each.

use std::cell::Cell;

use stormglass_harness::internal::verdict::{Expectation, Process, ProcessKind, ProcessLog};

use super::Run;
use crate::story_file::member::Member;
use crate::story_file::replicas::stem;

/// Records the starts and exits of a node's `run`, `setup` and `started` commands for the verdict.
pub(super) struct Logs {
    pub(super) main: ProcessLog,
    pub(super) setup: Option<ProcessLog>,
    pub(super) started: Option<ProcessLog>,
    pub(super) is_started_running: Cell<bool>,
}

impl Logs {
    pub(super) fn new(run: &Run, member: &Member) -> Logs {
        let add = |subject, expectation| {
            let process = Process::new(&member.host.name, &member.host.group, subject, expectation)
                .expecting(&member.expected_errors)
                .optional(member.host.is_spare);
            ProcessLog::new(&run.stage, process.with_identity_role(identity_role(member, &run.setup.nodes)))
        };
        let expectation = match member {
            _ if member.is_job || run.awaits_completion_of(member) => Expectation::Job,
            // A `ready` condition marks a server, unless it is a healthcheck inherited from the
            // image: a one-off job may use a server's image.
            Member { ready: Some(_), base, .. } if base.as_ref().is_none_or(|it| !it.inherits_health) => {
                Expectation::Starting
            }
            Member { is_service: true, .. } => Expectation::Service,
            _ => Expectation::Unknown,
        };
        Logs {
            main: add(ProcessKind::Node, expectation),
            setup: member.setup.as_ref().map(|_| add(ProcessKind::Setup, Expectation::Job)),
            started: member.started.as_ref().map(|_| add(ProcessKind::Started, Expectation::Companion)),
            is_started_running: Cell::default(),
        }
    }
}

/// Returns the role under which a node's crashes are grouped. Compose files usually list the members
/// of a cluster as separate services, so `db1` and `db2` share the role `db` if they have one image.
fn identity_role<'a>(member: &'a Member, nodes: &'a [Member]) -> &'a str {
    let image = |node: &'a Member| node.base.as_ref().map(|base| &base.image);
    let others = Vec::from_iter(
        nodes.iter().filter(|other| other.host.group != member.host.group && stem(other) == stem(member)),
    );
    let is_cluster = member.is_service
        && !others.is_empty()
        && others.into_iter().all(|other| image(other) == image(member));
    if is_cluster && !stem(member).is_empty() { stem(member) } else { &member.host.group }
}
