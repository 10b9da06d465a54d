//! Translates each kind of fault into its effects on nodes, links and disks, when the injector begins it.
//!
//! Most functions here first call `log_fault`, which returns a future for the fault's end. They then `impose` the
//! effects `during` that future, and so return when the fault has ended.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::activity::{Action, DiskOperation, Event, next_event};
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::FaultRule;
use stormglass_sim::time::{ClockFault, sleep};
use stormglass_sim::{Damage, NodeId};

use super::roles::TargetNodes;
use super::wait::FaultTrigger;
use super::{DueFault, Injector, POLL, before};
use crate::faults::active::{self, Effect};
use crate::faults::log::FaultScope;
use crate::faults::state::{Failover, OverdueStop};
use crate::faults::step::{Fault, FaultOrigin, NodeSelector};
use crate::support::span;
use crate::weather::{Kind, NetworkCut, PartitionShape, Setting, disk_fault};

/// The time that a server has between SIGTERM and SIGKILL. Executables get Docker's default.
const GRACE: Duration = Duration::from_secs(1);
const GRACE_OF_EXECUTABLES: Duration = Duration::from_secs(10);

/// The further time after which a server that handles the signal counts as hanging. It is systemd's default.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// Returns whether the fault is a thread stall (a *hold*) that applies to the thread which caused this event.
pub(super) fn can_hold(fault: &Fault, nodes: &TargetNodes, event: &Event) -> bool {
    fault.kind == Kind::Holds
        && nodes.targets == [event.node]
        && (fault.origin == FaultOrigin::Drawn || fault.targets.nodes == [NodeSelector::Printer])
        && matches!(event.action, Action::Printed(_) | Action::Changes { .. })
}

impl Injector {
    /// Describes the links between two sets of nodes for the fault log.
    fn scope_of_links(&self, nodes: &[NodeId], others: &[NodeId]) -> FaultScope {
        let names = |nodes: &[NodeId]| nodes.iter().map(|node| self.world.name(*node)).collect();
        FaultScope { nodes: names(nodes), from: names(others), ..FaultScope::default() }
    }

    /// Describes a node for the fault log. Its role is "leader" if the story has just reported it as such.
    pub(super) fn scope_of(&self, node: NodeId) -> FaultScope {
        let role = (self.reported_leader() == Some(node)).then_some("leader");
        FaultScope { role, ..self.scope_of_links(&[node], &[]) }
    }

    /// Counts and traces a fault that the simulator does not record by itself.
    pub(super) fn trace_fault(&self, due: &DueFault, node: NodeId, text: &str) {
        self.world.mark_fault(due.fault.kind.name().noun, node);
        self.world.note_on(node, &format!("fault: {text}"));
    }

    pub(super) async fn partition(&self, due: &DueFault) {
        let cuts = self.cuts_of(due);
        let targets = &due.nodes.targets;
        // Skip a partition whose targets are all spare or removed servers.
        if cuts.is_empty() || !targets.is_empty() && targets.iter().all(|node| self.is_no_member(*node)) {
            return;
        }
        let texts: Vec<_> = cuts.iter().map(|cut| cut.describe(self.world)).collect();
        let scopes = cuts.iter().map(|cut| self.scope_of_cut(cut)).collect();
        let end = self.log_fault(due, targets, &texts.join("; "), scopes);
        self.active.cut(self.world, &cuts).during(end).await;
    }

    /// Describes a cut for the fault log. One that isolates the leader from all other servers has that role.
    fn scope_of_cut(&self, NetworkCut { from, to, one_way }: &NetworkCut) -> FaultScope {
        let is_to_rest = to.len() + 1 == self.indices.len() && to.iter().all(|node| self.is_server(*node));
        let is_leader = self.reported_leader().is_some_and(|leader| *from == [leader]);
        let role = (is_leader && is_to_rest && !one_way).then_some("leader");
        FaultScope { role, one_way: *one_way, ..self.scope_of_links(from, to) }
    }

    /// Returns the cuts of a partition. By default it cuts off the other servers, or the clients of a single server.
    fn cuts_of(&self, due: &DueFault) -> Vec<NetworkCut> {
        let TargetNodes { targets, others, ranking } = &due.nodes;
        let Fault { mut shape, mut divides_clients, random, .. } = due.fault;
        // The top bit of `random` decides the direction of a one-way partition.
        let is_outward = random >> 63 == 0;
        let cuts_from = |others: &[NodeId], shape: PartitionShape| shape.cuts(targets, others, is_outward);
        if !due.fault.targets.others.is_empty() {
            return cuts_from(others, shape);
        }
        let (clients, has_peers) = (&self.topology.clients, ranking.len() > 1);
        // If the servers talk only to clients, a cut between servers alone would block nothing.
        if due.is_drawn() && has_peers && self.topology.are_peers_silent(self.world) {
            divides_clients = true;
            shape = PartitionShape::IsolateOne;
        }
        let mut cuts = cuts_from(&if has_peers { ranking.clone() } else { self.topology.nodes() }, shape);
        if let [cut] = &mut cuts[..]
            && divides_clients
            && has_peers
        {
            // One bit of `random` for each client decides its side.
            for (nth, client) in (0..).zip(clients) {
                let side = if random.rotate_right(nth) & 1 == 0 { &mut cut.from } else { &mut cut.to };
                side.push(*client);
            }
        }
        // Exempt servers get no faults of their own, but an isolated target must not reach them either.
        match shape {
            // These shapes cut only some links between the servers.
            PartitionShape::Bridge | PartitionShape::Ring if ranking.len() > 2 => {}
            PartitionShape::OneWay => cuts.extend(cuts_from(&self.topology.exempt, shape)),
            _ => cuts.extend(cuts_from(&self.topology.exempt, PartitionShape::IsolateOne)),
        }
        cuts
    }

    /// Loses or copies messages between the targets.
    pub(super) async fn disturb_links(&self, due: &DueFault) {
        let (Some(setting), nodes) = (due.fault.setting, &due.nodes.targets) else { return };
        let links = nodes.iter().flat_map(|from| nodes.iter().map(|to| [*from, *to]));
        let effects = links.filter(|[from, to]| from != to).map(|link| Effect::Lossy(link, setting));
        let end = self.log_fault(due, nodes, &setting.to_string(), Vec::new());
        self.active.impose(self.world, effects.collect()).during(end).await;
    }

    /// Applies a fault of a single node, and returns when it has ended.
    pub(super) async fn affect(self: &Rc<Self>, due: &DueFault, node: NodeId) {
        let (world, Fault { kind, random, setting, origin, .. }) = (self.world, &due.fault);
        match kind {
            Kind::Commands => return self.command(due, node).await,
            Kind::Failovers => return self.fail_over(due, node),
            Kind::Delays => return self.delay(due, node).await,
            Kind::Holds => return self.hold(due, node).await,
            _ => {}
        }
        let text = setting.map_or(world.name(node), |setting| format!("{}, {setting}", world.name(node)));
        let end = self.log_fault(due, &[node], &text, vec![self.scope_of(node)]);
        let left = self.time_left_of(due);
        let effects = match kind {
            Kind::Pauses | Kind::ClientPauses => vec![Effect::Paused(node)],
            Kind::Clocks => {
                // Without a setting, the clock is off by 50 ms to 51 s. The top bit decides the sign.
                let offset_ns = (50_000_000 << (random % 11)) * if random >> 63 == 0 { 1 } else { -1 };
                let exact = if let Some(Setting::Clock(fault)) = *setting { Some(fault) } else { None };
                // A periodic change of a clock is undone only at the end of the storm, unless it is a freeze.
                let is_lasting = *origin == FaultOrigin::Periodic && exact != Some(ClockFault::Freeze);
                match exact {
                    Some(fault) if is_lasting => return active::set_clock(world, node, fault),
                    _ => vec![Effect::Clock(node, exact.unwrap_or(ClockFault::Offset(offset_ns)))],
                }
            }
            Kind::SyncErrors | Kind::ReadErrors | Kind::WriteErrors => {
                let always = FaultRule::new(disk_fault(*kind));
                let rule = match random % 3 {
                    0 => always.once(),
                    1 => always.rate(Ratio::percent(20)),
                    _ => always,
                };
                return active::fail_disk(world, node, rule, end).await;
            }
            Kind::Stalls => {
                self.trace_fault(due, node, &format!("its disk stalls for {}", span(left)));
                vec![Effect::Stalled(node, world.now() + left)]
            }
            Kind::FullDisks => {
                let nearly = if due.fault.free_blocks > 0 { "nearly " } else { "" };
                self.trace_fault(due, node, &format!("its disk is {nearly}full for {}", span(left)));
                vec![Effect::Full(node, due.fault.free_blocks)]
            }
            Kind::Resets if due.is_drawn() && !due.fault.targets.others.is_empty() => {
                return due
                    .nodes
                    .others
                    .iter()
                    .for_each(|client| active::reset_connections_of_client(world, *client, node));
            }
            Kind::Resets => return active::reset_connections(world, node),
            Kind::SlowNodes => {
                // From 25 ms to 1.6 s.
                let delay = Duration::from_millis(25 << (random % 7));
                // The duration of a fault that a later step ends is not known yet.
                let lasts =
                    if due.end_signal.is_some() { String::new() } else { format!(" for {}", span(left)) };
                self.trace_fault(due, node, &format!("its messages and syncs take {}{lasts}", span(delay)));
                let mut others = [self.topology.nodes(), self.topology.exempt.clone()].concat();
                others.retain(|other| *other != node);
                let links = others.into_iter().flat_map(|other| [[node, other], [other, node]]);
                let slow_links = links.map(|link| Effect::SlowLink(link, delay));
                slow_links.chain([Effect::SlowDisk(node, delay)]).collect()
            }
            _ => {
                assert!(kind.is_outage(), "{kind:?} has no effect");
                let down = self.active.impose(world, vec![Effect::Down(node)]);
                self.stop(due, node).await;
                down.during(end).await;
                return self.past.borrow_mut().recovering.push(node);
            }
        };
        self.active.impose(world, effects).during(end).await;
    }

    /// Takes a node down, for the kinds that end with a restart.
    async fn stop(&self, due: &DueFault, node: NodeId) {
        let (world, kind) = (self.world, due.fault.kind);
        let is_graceful = matches!(kind, Kind::Restarts | Kind::Upgrades);
        if is_graceful {
            self.terminate(node).await;
        }
        let overdue = if is_graceful { self.outwait(node).await } else { None };
        self.shared.borrow_mut().overdue.extend(overdue.map(|why| (node, why)));
        active::stop(world, node, kind);
        if overdue.is_some() {
            // The server was killed because it did not stop in time, so this crash is not an injected fault.
            world.activity(|activity| activity.remove_fault(Kind::Crashes.name().noun));
        }
        let hooks = self.shared.borrow().hooks.clone();
        let has_lost_data = match kind {
            Kind::BitRot => self.damage(due, node, Damage::BitRot),
            Kind::Truncations => self.damage(due, node, Damage::Truncation),
            Kind::Wipes => active::wipe(world, node),
            _ => false,
        };
        if has_lost_data {
            self.shared.borrow_mut().losses.add(node, kind, world.now());
        }
        if kind == Kind::Wipes {
            hooks.on_wipe.inspect(|prepare| prepare(node));
        } else if kind == Kind::Upgrades {
            self.trace_fault(due, node, "it is upgraded");
            hooks.on_upgrade.expect("a story with upgrades calls `Stage::on_upgrade`")(node);
        }
    }

    /// Asks a node to stop, and waits until it has, or until its time is up.
    pub(super) async fn terminate(&self, node: NodeId) {
        let world = self.world;
        active::terminate(world, node);
        let may_be_slow = world.is_executable(node) || self.shared.borrow().libraries.contains(&node);
        let deadline = world.now() + if may_be_slow { GRACE_OF_EXECUTABLES } else { GRACE };
        while world.is_up(node) && world.now() < deadline {
            sleep(POLL).await;
        }
    }

    /// Gives a process that has outlived its grace period the time to show whether it is slow or hangs. Returns why it
    /// must be killed, if it must. A native node cannot show whether it awaits the signal.
    async fn outwait(&self, node: NodeId) -> Option<OverdueStop> {
        let world = self.world;
        let is_library = self.shared.borrow().libraries.contains(&node);
        if !world.is_up(node) || is_library || !world.is_executable(node) && !world.is_linked(node) {
            return None;
        }
        if world.is_executable(node) && world.ignores_stop(node) {
            return Some(OverdueStop::Ignored);
        }
        // Some servers wait until their clients disconnect, as PostgreSQL does.
        active::reset_connections(world, node);
        let timeout =
            self.shared.borrow().stop_timeouts.get(&node).map_or(STOP_TIMEOUT, |own| STOP_TIMEOUT.max(*own));
        let deadline = world.now() + timeout;
        while world.is_up(node) && world.now() < deadline {
            sleep(10 * POLL).await;
        }
        world.is_up(node).then_some(OverdueStop::Hung(timeout))
    }

    /// Returns whether the node had a file to damage.
    fn damage(&self, due: &DueFault, node: NodeId, damage: Damage) -> bool {
        let path = active::damage(self.world, node, damage, due.fault.random);
        if let Some(entry) = self.shared.borrow_mut().record.entries.last_mut() {
            entry.text +=
                &path.as_ref().map_or(", which has no data".into(), |path| format!(", {}", path.display()));
        }
        path.is_some()
    }

    /// Delays messages to `node`. A fixed fault affects all the senders that it names, and a random one picks one.
    async fn delay(&self, due: &DueFault, node: NodeId) {
        let peers = if due.nodes.ranking.len() > 1 { &due.nodes.ranking } else { &self.topology.clients };
        let others = [&peers[..], &self.topology.exempt].concat();
        let mut senders = if due.fault.targets.others.is_empty() { others } else { due.nodes.others.clone() };
        // A link that the story itself holds must stay held.
        let may_overlap = |from| !due.is_drawn() && self.active.has(Effect::Held([from, node]));
        senders.retain(|&from| from != node && (may_overlap(from) || !self.world.is_held(from, node)));
        if due.is_drawn() {
            senders = due.pick(&senders).into_iter().collect();
        }
        if senders.is_empty() {
            return;
        }
        let scope = self.scope_of_links(&[node], &senders);
        let (names, lasts) = (scope.from.join(", "), span(self.time_left_of(due)));
        let end = self.log_fault(due, &[node], &format!("{names} to {}", self.world.name(node)), vec![scope]);
        self.trace_fault(due, node, &format!("messages from {names} are delayed for {lasts}"));
        let effects = senders.iter().map(|sender| Effect::Held([*sender, node]));
        self.active.impose(self.world, effects.collect()).during(end).await;
    }

    /// Suspends the thread that triggered the fault, or else the next thread that changes the disk.
    async fn hold(self: &Rc<Self>, due: &DueFault, node: NodeId) {
        let (mut text, mut scope) = (self.world.name(node), self.scope_of(node));
        let mut place = "before it changes the disk";
        // The thread stays suspended for as long as `due.held` or this variable keeps its event.
        let next_change;
        match due.held.as_ref().map(|held| &held.event.action) {
            Some(Action::Printed(line)) => {
                // Timestamps and counters differ from run to run.
                let on = line.split(char::is_numeric).max_by_key(|piece| piece.len()).map(str::to_owned);
                scope = FaultScope { role: Some("printer"), on, ..scope };
                place = "while it prints a line";
            }
            Some(_) => {}
            None => {
                // The next disk change is nearly always a write, so half of the variants wait for a sync.
                let (this, takes_any) = (self.clone(), due.fault.random.is_multiple_of(2));
                let is_wanted = move |event: &Event| {
                    let Action::Changes { operation, .. } = event.action else { return false };
                    let is_of_kind = takes_any || operation == DiskOperation::Sync;
                    event.node == node && is_of_kind && !this.past.borrow().changes_spared_file(event)
                };
                next_change = before(self.end_of(due), next_event(Box::new(is_wanted))).await;
                let Some(change) = &next_change else { return };
                let trigger = FaultTrigger::Event { event: change.event.clone(), at: self.world.now() };
                text += &self.describe(&trigger);
            }
        }
        let end = self.log_fault(due, &[node], &text, vec![scope]);
        self.trace_fault(due, node, &format!("a thread waits for {} {place}", span(self.time_left_of(due))));
        self.active.impose(self.world, vec![Effect::Holding(node)]).during(end).await;
    }

    /// Lets the story move a host name to another server, and logs the move.
    fn fail_over(&self, due: &DueFault, node: NodeId) {
        let move_name = self.shared.borrow().hooks.on_failover.clone();
        let Some(Failover { name, from, to }) = move_name.and_then(|move_name| move_name(node)) else {
            return;
        };
        let text = format!("the name {name} moves from {} to {}", self.world.name(from), self.world.name(to));
        drop(self.log_fault(due, &[node], &text, vec![self.scope_of(from)]));
        self.trace_fault(due, from, &text);
    }
}
