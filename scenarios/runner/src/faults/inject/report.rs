//! Adds each fault that the injector has applied to the log of faults, with its description.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::activity::Action;

use super::roles::ReportedLeader;
use super::wait::FaultTrigger;
use super::{DueFault, Injector};
use crate::faults::log::{AppliedFault, FaultRecord, FaultScope};
use crate::faults::step::{Fault, FaultOrigin};
use crate::support::{printable, span};
use crate::weather::Kind;

impl Injector {
    /// Logs that a fault takes effect now. The returned future waits until the fault ends, and logs the actual end.
    /// `parts` names its nodes, with one part for each cut of a partition.
    pub(super) fn log_fault<'a>(
        &'a self,
        due: &'a DueFault,
        targets: &[NodeId],
        text: &str,
        parts: Vec<FaultScope>,
    ) -> impl Future<Output = ()> + use<'a> {
        if !matches!(due.fault.kind, Kind::Commands | Kind::Membership) {
            self.shared.borrow_mut().actions.note_fault();
        }
        // A restart at a site, a sync or a reply also counts as a fault of the kind `CrashPoints`.
        let is_at_point = match &due.trigger {
            Some(FaultTrigger::Event { event, .. }) => crate::faults::sites::is_site(&event.action),
            trigger => trigger.is_some(),
        };
        if is_at_point && due.fault.kind.restarts() {
            self.shared.borrow_mut().record.struck.push(Kind::CrashPoints);
        }
        self.shared.borrow_mut().record.struck.push(due.fault.kind);
        if let Some(event) = due.trigger.as_ref().and_then(FaultTrigger::event)
            && (due.fault.kind.restarts() || due.fault.kind.fails_disk())
            && targets.contains(&event.node)
        {
            self.shared.borrow_mut().record.strike_site(event.shape);
        }
        // Periodic faults get no entries, since reports give only their rates.
        let mut index = None;
        if due.fault.origin != FaultOrigin::Periodic {
            let entry = self.entry(due, targets, text, parts);
            let mut shared = self.shared.borrow_mut();
            shared.progress.announce_change();
            index = Some(shared.record.entries.len());
            shared.record.entries.push(entry);
        }
        // With `--logs`, the beginning and the end are also printed.
        let printer = self.shared.borrow().hooks.show.clone();
        let printer = printer.map(|print| (print, format!("fault: {}: {text}", due.fault.kind.name().noun)));
        if let Some((print, line)) = &printer {
            print(line);
        }
        async move {
            self.end_of(due).await;
            if let Some((print, line)) = &printer {
                print(&format!("end of {line}"));
            }
            let (Some(index), now) = (index, self.now()) else { return };
            let mut shared = self.shared.borrow_mut();
            shared.progress.announce_change();
            let entry = &mut shared.record.entries[index];
            entry.end_at(self.world.now());
            entry.events.1 = Some(self.world.events());
            if let Some(applied) = &mut entry.applied {
                applied.end = now;
                applied.until = due.end_signal.as_ref().and_then(|end| end.get()?.clone());
            }
        }
    }

    pub(super) async fn end_of(&self, due: &DueFault) {
        match &due.end_signal {
            // `Injector::follow` polls its `RunningFaults` after each step, so this needs no waker.
            Some(end) => poll_fn(|_| if end.get().is_some() { Poll::Ready(()) } else { Poll::Pending }).await,
            None => self.sleep_until(due.expected_end).await,
        }
    }

    /// Returns how long a fault is expected to last from now on.
    pub(super) fn time_left_of(&self, due: &DueFault) -> Duration {
        if due.fault.kind.is_instant() { Duration::ZERO } else { due.expected_end.saturating_sub(self.now()) }
    }

    fn entry(&self, due: &DueFault, targets: &[NodeId], text: &str, parts: Vec<FaultScope>) -> FaultRecord {
        let Fault { kind, random, .. } = due.fault;
        let (world, lasts) = (self.world, self.time_left_of(due));
        let trigger = due.trigger.as_ref().map(|trigger| self.describe(trigger)).unwrap_or_default();
        let role = self.leader.get().map_or(String::new(), |ReportedLeader { node, at }| {
            let earlier = format!("was the leader at {}", span(at));
            format!(" ({} {})", world.name(node), if at == world.now() { "is the leader" } else { &earlier })
        });

        FaultRecord {
            kind,
            is_active: !kind.is_instant(),
            during: world.now()..world.now() + lasts,
            text: format!("{text}{trigger}{role}"),
            events: (world.events(), None),
            targets: parts,
            storm_began: self.began,
            random,
            applied: self.circumstances(due, targets),
        }
    }

    /// Returns what another run needs to repeat a fault, if a fault strategy or a crash point has caused it.
    fn circumstances(&self, due: &DueFault, targets: &[NodeId]) -> Option<AppliedFault> {
        let Fault { kind, random, shape, divides_clients, .. } = due.fault;
        let storm = self.script_index?;
        let mut after = due.after.clone();
        let is_at_crash_point = matches!(due.trigger, Some(FaultTrigger::Reply));
        if !is_at_crash_point && !due.is_drawn() {
            return None;
        }
        // Another run finds a crash point by the disk change before it.
        if is_at_crash_point
            && let Some(change) = targets.first().and_then(|node| self.wait_for_last_change(*node))
        {
            after = Some(change);
        }
        // A reported leader counts only if it was looked up in the planner's current round. Otherwise guess it.
        let reported = self.leader.get().filter(|leader| leader.at >= due.round && due.is_drawn());
        let guess = || self.traffic.dominant(|server| self.topology.can_lead(self.world, server));
        let leader = reported.map(|leader| leader.node).or_else(guess);
        let indices = |nodes: &[NodeId]| nodes.iter().filter_map(|node| self.index_of(*node)).collect();
        Some(AppliedFault {
            storm,
            kind,
            is_at_crash_point,
            at: self.now(),
            after,
            follows_change: matches!(due.trigger, Some(FaultTrigger::Completed(_))),
            free_blocks: due.fault.free_blocks,
            until: None,
            end: self.now() + self.time_left_of(due),
            targets: indices(targets),
            ranking: indices(&due.nodes.ranking),
            leader: leader.and_then(|node| self.index_of(node)),
            is_leader_named: reported.is_some(),
            episode: due.fault.targets.order.map_or(due.round.as_nanos() as u64, |order| order.random),
            random,
            shape,
            divides_clients,
            command: due.fault.command.clone(),
        })
    }

    /// Describes what triggered a fault, such as ", right after db1 connected to db2".
    pub(super) fn describe(&self, trigger: &FaultTrigger) -> String {
        let (event, delay) = match trigger {
            FaultTrigger::Sync(_) => return ", as it began a sync".to_owned(),
            FaultTrigger::Completed(event) => (event, Duration::ZERO),
            FaultTrigger::Reply => return ", right before a reply".to_owned(),
            FaultTrigger::Event { event, at } => (event, self.world.now() - *at),
        };
        let action = match &event.action {
            Action::Printed(line) => match event.action.point() {
                Some(point) => format!("reached the point `{point:.160}`"),
                None => format!("printed \"{line:.160}\""),
            },
            Action::Connects(to) => format!("connected to {}", self.world.name(*to)),
            Action::Sent { to, bytes } => format!("sent {bytes} bytes to {}", self.world.name(*to)),
            Action::Changes { operation, path, .. } => {
                let (name, verb) = (self.world.name(event.node), operation.verb());
                return printable(&match trigger {
                    FaultTrigger::Completed(_) => format!(", right after {name}'s `{verb} {path}`"),
                    _ => format!(", before {name} could {verb} {path}"),
                });
            }
        };
        let when = if delay.is_zero() { "right".to_owned() } else { span(delay) };
        printable(&format!(", {when} after {} {action}", self.world.name(event.node)))
    }
}
