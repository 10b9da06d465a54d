//! Adds each fault that the injector has applied to the log of faults, with its description.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use stormglass_sim::activity::{Action, DiskOperation};
use stormglass_sim::{CrashPoint, NodeId};

use super::roles::ReportedLeader;
use super::wait::FaultTrigger;
use super::{DueFault, Injector};
use crate::faults::log::{AppliedFault, FaultScope, InjectedFault, LoggedFault};
use crate::faults::step::{Fault, FaultOrigin};
use crate::support::{printable, span};
use crate::weather::Kind;

impl Injector {
    /// Logs that a fault takes effect now. The returned future waits until the fault ends, and logs the actual end.
    pub(super) fn report<'a>(
        &'a self,
        due: &'a DueFault,
        targets: &[NodeId],
        text: &str,
        parts: Vec<FaultScope>,
    ) -> impl Future<Output = ()> + use<'a> {
        if !matches!(due.fault.kind, Kind::Commands | Kind::Membership) {
            self.shared.borrow_mut().actions.note_fault();
        }
        // A restart at a disk change, a sync or a reply also counts as a fault of the kind `CrashPoints`.
        let is_at_point = match &due.cause {
            Some(FaultTrigger::Event { event, .. }) => matches!(event.action, Action::Changes { .. }),
            cause => cause.is_some(),
        };
        let point = (is_at_point && due.fault.kind.restarts()).then_some(Kind::CrashPoints);
        self.shared.borrow_mut().record.struck.extend(point.into_iter().chain([due.fault.kind]));
        // Periodic faults get no entries, since reports give only their rates.
        let index = (due.fault.origin != FaultOrigin::Periodic).then(|| {
            let entry = self.entry(due, targets, text, parts);
            let mut shared = self.shared.borrow_mut();
            shared.progress.announce_change();
            shared.record.entries.push(entry);
            shared.record.entries.len() - 1
        });
        let show = self.shared.borrow().hooks.show.clone();
        let fault =
            show.as_ref().map(|_| format!("{}: {text}", due.fault.kind.name().noun)).unwrap_or_default();
        show.iter().for_each(|show| show(&format!("fault: {fault}")));
        async move {
            self.end_of(due).await;
            show.iter().for_each(|show| show(&format!("end of fault: {fault}")));
            let (Some(index), now) = (index, self.now()) else { return };
            let mut shared = self.shared.borrow_mut();
            shared.progress.announce_change();
            let entry = &mut shared.record.entries[index];
            entry.end_at(self.world.now());
            if let Some(applied) = &mut entry.applied {
                applied.end = now;
                applied.until = due.end.as_ref().and_then(|end| end.get()?.clone());
            }
        }
    }

    pub(super) async fn end_of(&self, due: &DueFault) {
        match &due.end {
            // `Injector::follow` polls its faults after each step, so this needs no waker.
            Some(end) => poll_fn(|_| if end.get().is_some() { Poll::Ready(()) } else { Poll::Pending }).await,
            None => self.until(due.until).await,
        }
    }

    /// Returns how long a fault is expected to last from now on.
    pub(super) fn left_of(&self, due: &DueFault) -> Duration {
        if due.fault.kind.is_instant() { Duration::ZERO } else { due.until.saturating_sub(self.now()) }
    }

    fn entry(&self, due: &DueFault, targets: &[NodeId], text: &str, parts: Vec<FaultScope>) -> LoggedFault {
        let Fault { kind, random, shape, divides_clients, .. } = due.fault;
        let (world, lasts) = (self.world, self.left_of(due));
        let cause = due.cause.as_ref().map(|cause| self.describe(cause)).unwrap_or_default();
        let role = match self.leader.get() {
            Some(ReportedLeader { node, at }) if at == world.now() => {
                format!(" ({} is the leader)", world.name(node))
            }
            Some(ReportedLeader { node, at }) => {
                format!(" ({} was the leader at {})", world.name(node), span(at))
            }
            None => String::new(),
        };
        let part = |struck| InjectedFault {
            kind,
            storm_began_ns: self.began.as_nanos() as u64,
            at_ns: (world.now() - self.began).as_nanos() as u64,
            lasts_ns: lasts.as_nanos() as u64,
            struck,
            variant: kind.has_variants().then(|| format!("{random:x}")),
        };
        let indices = |nodes: &[NodeId]| nodes.iter().filter_map(|node| self.index_of(*node)).collect();
        // A reported leader counts only if it was looked up in the planner's current round. Otherwise guess it.
        let named = self.leader.get().filter(|it| it.at >= due.round && due.is_drawn()).map(|it| it.node);
        let leader = || named.or_else(|| self.traffic.dominant(&self.topology.possible_leaders(world)));
        let is_at_crash_point = matches!(due.cause, Some(FaultTrigger::Point(_)));
        let change =
            targets.first().filter(|_| is_at_crash_point).and_then(|it| self.wait_for_last_change(*it));
        // A crash keeps the page cache, so it has the same effect at the beginning of a sync as at its end.
        let is_early =
            kind == Kind::Crashes && matches!(due.cause, Some(FaultTrigger::Point(CrashPoint::Synced)));
        // What another run needs to repeat a random fault. Only storms with a fault strategy have a `script`.
        let applied = self.script.filter(|_| due.is_drawn() || is_at_crash_point).map(|storm| AppliedFault {
            storm,
            kind,
            is_at_crash_point,
            at: change.as_ref().filter(|_| is_early).map_or(self.now(), |it| it.to.at),
            after: change.or_else(|| due.after.clone()),
            until: None,
            end: self.now() + lasts,
            targets: indices(targets),
            ranking: indices(&due.nodes.ranking),
            leader: leader().and_then(|node| self.index_of(node)),
            is_leader_named: named.is_some(),
            episode: due.fault.targets.roles.map_or(due.round.as_nanos() as u64, |roles| roles.random),
            random,
            shape,
            divides_clients,
            command: due.fault.command.clone(),
        });
        let parts = parts.into_iter().map(part).collect();
        LoggedFault {
            kind,
            is_active: !kind.is_instant(),
            during: world.now()..world.now() + lasts,
            text: format!("{text}{cause}{role}"),
            parts,
            applied,
        }
    }

    /// Describes what triggered a fault, such as ", right after db1 connected to db2".
    pub(super) fn describe(&self, cause: &FaultTrigger) -> String {
        let (event, delay) = match cause {
            FaultTrigger::Sync(_) => return ", as it began a sync".to_owned(),
            FaultTrigger::Point(CrashPoint::Synced) => return ", right after an fsync".to_owned(),
            FaultTrigger::Point(CrashPoint::Replying) => return ", right before a reply".to_owned(),
            FaultTrigger::Event { event, at } => (event, self.world.now() - *at),
        };
        let action = match &event.action {
            Action::Printed(line) => format!("printed \"{line:.160}\""),
            Action::Connects(to) => format!("connected to {}", self.world.name(*to)),
            Action::Sent { to, bytes } => format!("sent {bytes} bytes to {}", self.world.name(*to)),
            Action::Changes { operation, path } => {
                let verb = match operation {
                    DiskOperation::Create => "create",
                    DiskOperation::Write => "write",
                    DiskOperation::Truncate => "truncate",
                    DiskOperation::Sync => "sync",
                    DiskOperation::Rename => "rename",
                    DiskOperation::Remove => "remove",
                };
                return printable(&format!(", before {} could {verb} {path}", self.world.name(event.node)));
            }
        };
        let when = if delay.is_zero() { "right".to_owned() } else { span(delay) };
        printable(&format!(", {when} after {} {action}", self.world.name(event.node)))
    }
}
