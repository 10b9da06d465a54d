//! The life of a node as a service of a Compose file: `depends_on`, `restart`, and jobs that run once.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::process::Exit;
use stormglass_sim::time::sleep;

use super::Run;
use super::nodes::{Node, POLL};
use crate::base::{DependsOn, Policy};
use crate::story_file::member::Member;

/// Docker doubles the pause before each restart, and begins again after a start that has lasted.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(60);
const LASTING: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Service {
    pub(super) was_ready: Cell<bool>,
    /// Whether it has exited with 0 and is not started again.
    pub(super) is_done: Cell<bool>,
    /// Whether the service only holds test commands, and therefore gets the same faults as a
    /// client.
    pub(super) acts_as_client: Cell<bool>,
    /// The node that this service is waiting for before its first start.
    awaited: Cell<Option<&'static str>>,
    is_past_first_start: Cell<bool>,
    restarts: Cell<u32>,
    pause: Cell<Duration>,
}

impl Run {
    /// Returns whether another service depends on the successful completion of this one.
    pub(super) fn awaits_completion_of(&self, member: &Member) -> bool {
        let mut others = self.setup.nodes.iter().chain(&self.setup.clients);
        others.any(|other| other.need_of(member) == Some(DependsOn::Completed))
    }
}

impl Node {
    /// Starts it when the services on which it depends allow that.
    pub(super) async fn start_after(&self, all: Rc<[Rc<Node>]>) {
        let world = self.run.world;
        let is_awaited = |other: &&Rc<Node>| match self.member.need_of(other.member) {
            None => false,
            Some(DependsOn::Started) => world.starts(other.id) == 0,
            Some(DependsOn::Healthy) => !other.service.was_ready.get(),
            Some(DependsOn::Completed) => !other.service.is_done.get(),
        };
        while let Some(other) = all.iter().find(is_awaited) {
            self.service.awaited.set(Some(other.name()));
            sleep(POLL).await;
        }
        if world.starts(self.id) == 0 {
            world.restart(self.id);
        }
    }

    /// Makes the files of a container durable when it first becomes healthy. Entrypoints rarely sync what
    /// they initialize, but in production those files reach the disk long before a fault occurs.
    pub(super) fn persist_first_start(&self) {
        let world = self.run.world;
        let is_first = !self.service.is_past_first_start.replace(true);
        if is_first && self.member.base.is_some() && !self.run.setup.tests_first_start {
            // Ignore the result: no fault has been injected yet, so the sync cannot fail.
            _ = world.sync_container(self.id);
        }
    }

    /// Returns why the dependencies of the file keep it from being ready.
    pub(super) fn obstacle_as_service(&self) -> Option<String> {
        if self.run.world.starts(self.id) == 0 {
            return Some(format!("waits for {}", self.service.awaited.get().unwrap_or("its start")));
        }
        self.run.awaits_completion_of(self.member).then(|| "has not completed".to_owned())
    }

    /// Returns whether it is started again after it has ended by itself.
    pub(super) fn restarts_after(&self, exit: Exit) -> bool {
        match self.member.base.as_ref().and_then(|base| base.restart) {
            _ if self.member.is_job && exit.is_success() => false,
            _ if self.member.restart.is_some() => true,
            Some(Policy::OnFailure(most)) => {
                !exit.is_success() && most.is_none_or(|it| self.service.restarts.get() < it)
            }
            policy => policy.is_some(),
        }
    }

    /// Counts a restart, and returns the pause before it.
    pub(super) fn next_pause(&self, lasted: Duration) -> Duration {
        let Service { restarts, pause, .. } = &self.service;
        restarts.update(|count| count + 1);
        pause.update(
            |last| if lasted >= LASTING { FIRST_PAUSE } else { (2 * last).clamp(FIRST_PAUSE, MAX_PAUSE) },
        );
        self.member.restart.unwrap_or(pause.get()).max(POLL)
    }
}
