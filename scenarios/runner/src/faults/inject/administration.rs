//! Decides when administrative actions (*commands*) and changes of members may begin, and hands them to the
//! administrator. They arrive as faults. A *drawn* one, which a planner has chosen, must also wait for its turn.

use std::time::Duration;

use stormglass_sim::NodeId;
use stormglass_sim::time::sleep;

use super::{DueFault, Injector, POLL};
use crate::faults::actions::MemberChange;
use crate::faults::administrator::Administrator;
use crate::faults::log::{FaultScope, SkipReason};
use crate::faults::membership::MemberStatus;
use crate::faults::step::FaultOrigin;

/// The longest time for which a change in a fixed sequence waits for the one before it.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);

/// A removed member keeps running for up to this long.
const MAX_LINGERING: Duration = Duration::from_millis(1600);

impl Injector {
    /// Waits until another action may begin. Returns false if the storm ends first.
    pub(super) async fn await_turn(&self) -> bool {
        while !self.shared.borrow().actions.has_room() && !self.time_left().is_zero() {
            sleep(POLL).await;
        }
        !self.time_left().is_zero()
    }

    /// Starts on `node` the action that the fault names, or else a random one that can run there.
    pub(super) async fn command(&self, due: &DueFault, node: NodeId) {
        let mut actions = self.shared.borrow().actions.all.clone();
        assert!(!actions.is_empty(), "a story with commands calls `Cluster::action` or `Stage::add_command`");
        if let Some(wanted) = &due.fault.command {
            let is_known = actions.contains_key(wanted);
            assert!(is_known || due.is_drawn(), "a story with commands calls `Stage::add_command` for each");
            actions.retain(|name, _| name == wanted);
        }
        actions.retain(|_, action| action.applies_to(node));
        let Some(name) = due.pick(&actions.into_keys().collect::<Vec<_>>()) else {
            return self.note_no_target(due, "target of the command");
        };
        let may_begin =
            !due.is_drawn() || self.await_turn().await && self.topology.member_list.is_member(node);
        if !may_begin || !self.world.is_up(node) {
            return self.note_no_target(due, "running target of the command");
        }
        let entry = self.log_action(due, node, &name, &format!("{name} on {}", self.world.name(node)));
        self.trace_fault(due, node, &format!("it runs the command {name}"));
        self.administrator().act(&name, node, due.fault.awaits_ready, entry);
    }

    /// Lets the targets leave or join, one after the other. By default a member leaves, and any other server joins.
    pub(super) async fn change_members(&self, due: &DueFault) {
        let member_list = &self.topology.member_list;
        for &target in &due.nodes.targets {
            let deadline = self.world.now() + CHANGE_TIMEOUT;
            while member_list.is_changing() || due.is_drawn() && !self.shared.borrow().actions.has_room() {
                if self.time_left().is_zero() || self.world.now() >= deadline {
                    return self.note_no_target(due, "member that can change");
                }
                sleep(POLL).await;
            }
            let usual = if member_list.is_member(target) { MemberChange::Leave } else { MemberChange::Join };
            match due.fault.command.as_deref().and_then(MemberChange::named).unwrap_or(usual) {
                MemberChange::Leave => self.remove(due, target),
                // When recorded faults are repeated, another server may have left. Add that one instead.
                MemberChange::Join if member_list.is_member(target) => {
                    match member_list.all(MemberStatus::Removed).first() {
                        Some(removed) => self.add(due, *removed),
                        None => self.note_no_target(due, "server that can join"),
                    }
                }
                MemberChange::Join => self.add(due, target),
            }
        }
    }

    fn remove(&self, due: &DueFault, member: NodeId) {
        let members = self.topology.member_list.all(MemberStatus::Member);
        // The last member never leaves, and a random change must stay within what the story tolerates.
        if !members.contains(&member) || members.len() < 2 || due.is_drawn() && !self.may_leave(member) {
            return self.note_no_target(due, "member that can leave");
        }
        let text = format!("{} leaves", self.world.name(member));
        let entry = self.log_action(due, member, MemberChange::Leave.name(), &text);
        self.trace_fault(due, member, "it is asked to leave");
        self.administrator().remove(member, MAX_LINGERING / (1 << (due.fault.random % 8)), entry);
    }

    fn add(&self, due: &DueFault, server: NodeId) {
        if !due.is_drawn() || self.may_change(server) {
            let text = format!("{} joins", self.world.name(server));
            let entry = self.log_action(due, server, MemberChange::Join.name(), &text);
            self.trace_fault(due, server, "it is asked to join");
            self.administrator().add(server, entry);
        }
    }

    /// Notes that a fault of a fixed sequence has found no target.
    pub(super) fn note_no_target(&self, due: &DueFault, role: &'static str) {
        if due.fault.origin == FaultOrigin::Fixed {
            self.shared.borrow_mut().record.missed.push(SkipReason::Role(role));
        }
    }

    /// Adds an action to the fault log, and returns its index there.
    fn log_action(&self, due: &DueFault, node: NodeId, name: &str, text: &str) -> Option<usize> {
        let scope = FaultScope { command: Some(name.into()), ..self.scope_of(node) };
        // `log_fault` logs at once. The dropped future would only wait for the end of a fault.
        drop(self.log_fault(due, &[node], text, vec![scope]));
        self.shared.borrow().record.entries.len().checked_sub(1)
    }

    fn administrator(&self) -> Administrator {
        Administrator { world: self.world, shared: self.shared.clone() }
    }
}
