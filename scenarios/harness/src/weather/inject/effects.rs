//! What each kind of strike does to the world, and how it ends.

use std::path::Path;
use std::time::Duration;

use stormglass_sim::activity::{Action, DiskOperation, next_event};
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::time::sleep;
use stormglass_sim::{Damage, NodeId};

use super::{Cause, Due, Injector, POLL};
use crate::support::units::span;
use crate::weather::Kind;
use crate::weather::active::Effect;
use crate::weather::partition::{Cut, Shape};

/// The time that a server has between SIGTERM and SIGKILL. That of executables is Docker's.
const GRACE: Duration = Duration::from_secs(1);
const GRACE_OF_EXECUTABLES: Duration = Duration::from_secs(10);

impl Injector<'_> {
    pub(super) async fn partition(&self, due: &Due) {
        let mut cuts = self.cuts_of(due);
        cuts.extend(self.cuts_from_exempt(due));
        cuts.retain(|cut| !cut.from.is_empty() && !cut.to.is_empty());
        let links: Vec<[NodeId; 2]> = cuts.iter().flat_map(Cut::links).collect();
        if links.is_empty() {
            return;
        }
        self.report(due, &Vec::from_iter(cuts.iter().map(|cut| cut.describe(self.world))).join("; "));
        cuts.iter().for_each(|cut| self.list_cut(due, cut));
        cuts.iter().for_each(|cut| cut.apply(self.world));
        self.impose(links.into_iter().map(Effect::Cut).collect(), self.end_of(due)).await;
    }

    /// Returns the cuts between the targets of a partition and the peers that are exempt from faults.
    fn cuts_from_exempt(&self, due: &Due) -> Vec<Cut> {
        let shape = match due.strike.drawn.map(|drawn| drawn.shape) {
            _ if !due.strike.others.is_empty() => return Vec::new(),
            // These shapes cut only some links between the servers.
            Some(Shape::Bridge | Shape::Ring) if due.ranking.len() > 2 => return Vec::new(),
            Some(Shape::OneWay) => Shape::OneWay,
            _ => Shape::IsolateOne,
        };
        let targets = due.nodes(&due.strike.targets);
        let mut peers = self.shared.borrow().exempt.clone();
        peers.retain(|peer| !targets.contains(peer));
        let cuts = |target| shape.cuts(&[&[target], &peers[..]].concat(), || due.random >> 63 == 0);
        targets.into_iter().flat_map(cuts).collect()
    }

    fn cuts_of(&self, due: &Due) -> Vec<Cut> {
        let (mut nodes, clients) = (due.nodes(&due.strike.targets), self.targets.clients());
        let mut others =
            if due.strike.others.is_empty() { due.ranking.clone() } else { due.nodes(&due.strike.others) };
        let has_peers = due.ranking.len() > 1 || !due.strike.others.is_empty();
        if !has_peers {
            others.extend(clients);
        }
        others.retain(|other| !nodes.contains(other));
        let Some(mut drawn) = due.strike.drawn else { return vec![Cut::both(&nodes, &others)] };
        if has_peers && self.are_peers_silent() {
            drawn.divides_clients = true;
            drawn.shape = Shape::IsolateOne;
        }
        nodes.extend(others);
        if drawn.shape == Shape::Bridge && nodes.len() > 2 {
            // The target is at one end of the bridge.
            nodes.swap(0, 1);
        }
        let mut cuts = drawn.shape.cuts(&nodes, || due.random >> 63 == 0);
        if let [cut] = &mut cuts[..]
            && drawn.divides_clients
            && has_peers
        {
            (0..)
                .zip(clients)
                .for_each(|(nth, client)| cut.add(*client, due.random.rotate_right(nth) & 1 == 0));
        }
        cuts
    }

    /// Returns whether the servers of a cluster test talk only to clients, so that a cut between them would block nothing.
    fn are_peers_silent(&self) -> bool {
        let servers = self.shared.borrow().groups.concat();
        let has_sent =
            |from: &NodeId| servers.iter().any(|to| to != from && self.world.sent(*from, *to).messages > 0);
        self.targets.clients().iter().any(has_sent) && !servers.iter().any(has_sent)
    }

    /// Applies any fault but a partition to a node, and returns when it has ended.
    pub(super) async fn affect(&self, due: &Due, node: NodeId) {
        let (world, kind) = (self.world, due.strike.kind);
        match kind {
            Kind::Commands => return self.command(due, node),
            Kind::Failovers => return self.fail_over(due, node),
            Kind::Delays => return self.delay(due, node).await,
            Kind::Holds => return self.hold(due, node).await,
            _ => {}
        }
        self.report(due, &world.name(node));
        self.list_fault(due, node, None);
        let end = self.end_of(due);
        match kind {
            Kind::Pauses | Kind::ClientPauses => self.impose(vec![Effect::Paused(node)], end).await,
            Kind::Clocks => {
                // From 50 ms to 51 s.
                let offset = 50_000_000 << (due.random % 11);
                let offset = if due.random >> 63 == 0 { offset } else { -offset };
                self.impose(vec![Effect::Offset(node, offset)], end).await;
            }
            Kind::SyncErrors => self.fail_disk(due, node, Fault::SyncError).await,
            Kind::ReadErrors => self.fail_disk(due, node, Fault::ReadError).await,
            Kind::WriteErrors => self.fail_disk(due, node, Fault::WriteError).await,
            Kind::Stalls => {
                let (now, left) = (world.now().as_nanos() as u64, self.left(&due.strike));
                self.record(due, node, &format!("its disk stalls for {}", span(left)));
                world.disk(node, |disk| disk.stall(now, left));
                self.mark_stalled(due, node);
                end.await;
            }
            Kind::FullDisks => {
                self.record(due, node, &format!("its disk is full for {}", span(self.left(&due.strike))));
                self.impose(vec![Effect::Full(node, due.random % 256)], end).await;
            }
            Kind::Resets => {
                world.note_on(node, "fault: its connections are reset");
                world.reset_connections(node);
            }
            Kind::SlowNodes => self.slow_down(due, node).await,
            _ => {
                assert!(kind.is_outage(), "{kind:?} has no effect");
                let downtime = async {
                    self.stop(due, node).await;
                    end.await;
                    self.past.borrow_mut().recovering.push(node);
                };
                self.impose(vec![Effect::Down(node)], downtime).await;
            }
        }
    }

    /// Counts and traces a fault that is no event of the world.
    pub(super) fn record(&self, due: &Due, node: NodeId, text: &str) {
        self.world.mark_fault(due.strike.kind.name().noun, node);
        self.world.note_on(node, &format!("fault: {text}"));
    }

    /// Takes a node down, for the kinds that end with a restart.
    async fn stop(&self, due: &Due, node: NodeId) {
        let (world, kind) = (self.world, due.strike.kind);
        let mut is_overdue = false;
        if matches!(kind, Kind::Restarts | Kind::Upgrades) {
            world.terminate(node);
            let deadline = world.now() + if world.is_executable(node) { GRACE_OF_EXECUTABLES } else { GRACE };
            while world.is_up(node) && world.now() < deadline {
                sleep(POLL).await;
            }
            is_overdue = world.is_up(node) && world.is_executable(node);
            self.shared.borrow_mut().overdue.extend(is_overdue.then_some(node));
        }
        if matches!(kind, Kind::PowerLosses | Kind::Wipes) {
            world.power_off(node)
        } else {
            world.crash(node)
        }
        if is_overdue {
            // The server has brought this kill about itself.
            world.activity(|activity| activity.remove_fault(Kind::Crashes.name().noun));
        }
        let hook = match kind {
            Kind::BitRot => return self.damage(due, node, Damage::BitRot),
            Kind::Truncations => return self.damage(due, node, Damage::Truncation),
            Kind::Wipes => {
                if !world.is_executable(node) || world.has_data(node, &self.is_data(node)) {
                    self.mark_damaged(due, node);
                }
                world.wipe(node);
                if world.is_executable(node) {
                    world.disk(node, stormglass_sim::fs::Disk::clear_faults);
                    world.reinstall(node).expect("an empty disk without faults takes the files again");
                }
                self.shared.borrow().on_wipe.clone()
            }
            Kind::Upgrades => {
                self.record(due, node, "it is upgraded");
                Some(
                    self.shared
                        .borrow()
                        .on_upgrade
                        .clone()
                        .expect("a story with upgrades calls `Stage::on_upgrade`"),
                )
            }
            _ => None,
        };
        hook.inspect(|hook| hook(node));
    }

    fn mark_damaged(&self, due: &Due, node: NodeId) {
        self.shared.borrow_mut().losses.add(node, due.strike.kind, self.world.now());
    }

    /// Returns a predicate that selects the files that the node wrote itself.
    fn is_data(&self, node: NodeId) -> impl Fn(&Path) -> bool {
        let installed =
            if self.world.is_executable(node) { self.world.installed_files(node) } else { Vec::new() };
        // Programs and their caches are no data of the system under test.
        let is_cache =
            |path: &Path| path.starts_with("/dev") || path.iter().any(|part| part == "__pycache__");
        move |path| !is_cache(path) && installed.iter().all(|file| file != path)
    }

    fn damage(&self, due: &Due, node: NodeId, damage: Damage) {
        let path = self.world.damage_file(node, damage, due.random, &self.is_data(node));
        if path.is_some() {
            self.mark_damaged(due, node);
        }
        if let Some(line) = self.shared.borrow_mut().struck.last_mut() {
            line.text.push_str(
                &path.map_or(", which has no data".to_owned(), |path| format!(", {}", path.display())),
            );
        }
    }

    async fn fail_disk(&self, due: &Due, node: NodeId, fault: Fault) {
        let always = FaultRule::new(fault);
        let rule = match due.strike.drawn.map(|_| due.random % 3) {
            Some(0) => always.once(),
            Some(1) => always.rate(Ratio::percent(20)),
            _ => always,
        };
        let rule = self.world.disk(node, |disk| disk.fault(rule));
        self.end_of(due).await;
        self.world.disk(node, |disk| disk.remove_fault(rule));
    }

    /// Delays each message and each sync of a node by 25 ms to 1.6 s.
    async fn slow_down(&self, due: &Due, node: NodeId) {
        let delay = Duration::from_millis(25 << (due.random % 7));
        let at_most = if due.end.is_some() { "at most " } else { "" };
        self.record(
            due,
            node,
            &format!(
                "its messages and syncs take {} for {at_most}{}",
                span(delay),
                span(self.left(&due.strike))
            ),
        );
        let exempt = self.shared.borrow().exempt.clone();
        let others = self.targets.all.iter().chain(&exempt).filter(|other| **other != node);
        let links = others.flat_map(|other| [[node, *other], [*other, node]]);
        let effects = links.map(|link| Effect::SlowLink(link, delay)).chain([Effect::SlowDisk(node, delay)]);
        self.impose(effects.collect(), self.end_of(due)).await;
    }

    /// Delays messages to `node`. A fault from a fixed sequence affects all the senders that it
    /// names, while a random fault picks one sender.
    async fn delay(&self, due: &Due, node: NodeId) {
        let mut senders = match &due.strike.others[..] {
            [] if due.ranking.len() > 1 => due.ranking.clone(),
            [] => self.targets.clients().to_vec(),
            named => due.nodes(named),
        };
        if due.strike.others.is_empty() {
            senders.extend(&self.shared.borrow().exempt);
        }
        // A link that the story itself holds must stay held.
        let is_delayed =
            |sender| self.shared.borrow().active.strongest(Effect::Held([sender, node])).is_some();
        senders
            .retain(|sender| *sender != node && (is_delayed(*sender) || !self.world.is_held(*sender, node)));
        if due.strike.drawn.is_some() {
            senders.retain(|sender| !is_delayed(*sender));
            senders = Vec::from_iter(due.pick(&senders));
        }
        if senders.is_empty() {
            return;
        }
        let names = Vec::from_iter(senders.iter().map(|sender| self.world.name(*sender).to_string()));
        self.report(due, &format!("{} to {}", names.join(", "), self.world.name(node)));
        self.list_delay(due, node, &names);
        self.record(
            due,
            node,
            &format!("messages from {} are delayed for {}", names.join(", "), span(self.left(&due.strike))),
        );
        self.impose(senders.iter().map(|sender| Effect::Held([*sender, node])).collect(), self.end_of(due))
            .await;
    }

    /// Suspends the thread that triggered the fault, or else the next thread that changes the disk.
    async fn hold(&self, due: &Due, node: NodeId) {
        let action = match &due.cause {
            Some(Cause::Event { event, .. }) if due.strike.drawn.is_some() => Some(&event.action),
            Some(Cause::HeldAtLine(occurrence)) => Some(&occurrence.event.action),
            _ => None,
        };
        let has_printed = matches!(action, Some(Action::Printed(_)));
        let is_held = has_printed || matches!(action, Some(Action::Changes { .. }));
        let place = if has_printed { "while it prints a line" } else { "before it changes the disk" };
        let mut whom = self.world.name(node).to_string();
        let _occurrence = if is_held {
            None
        } else {
            // The next disk change is nearly always a write. To cover syncs too, half of the random
            // faults wait specifically for a sync.
            let takes_any = due.strike.drawn.is_none() || due.random.is_multiple_of(2);
            let past = self.past.clone();
            let change = next_event(Box::new(move |event| {
                event.node == node
                    && !past.borrow().spares(event)
                    && matches!(event.action, Action::Changes { operation, .. } if takes_any || operation == DiskOperation::Sync)
            }));
            let Some(occurrence) = self.before(due.strike.end(), change).await else { return };
            whom += &self.describe(&Cause::Event { event: occurrence.event.clone(), at: self.now() });
            Some(occurrence)
        };
        self.report(due, &whom);
        match action {
            Some(Action::Printed(line)) => self.list_hold_at(due, line),
            _ => self.list_fault(due, node, None),
        }
        self.record(due, node, &format!("a thread waits for {} {place}", span(self.left(&due.strike))));
        self.mark_stalled(due, node);
        self.end_of(due).await;
    }

    fn mark_stalled(&self, due: &Due, node: NodeId) {
        let stalls = &mut self.shared.borrow_mut().stalls;
        let until = stalls.entry(node).or_default();
        *until = (*until).max(self.began + due.strike.end());
    }

    fn command(&self, due: &Due, node: NodeId) {
        let commands = self.shared.borrow().commands.clone();
        let name = due
            .strike
            .command
            .clone()
            .or_else(|| due.pick(&Vec::from_iter(commands.keys().cloned())))
            .unwrap_or_default();
        let command = commands.get(&name).expect("a story with commands calls `Stage::add_command` for each");
        if self.world.is_up(node) {
            self.report(due, &format!("{name} on {}", self.world.name(node)));
            self.list_fault(due, node, Some(&name));
            self.record(due, node, &format!("it runs the command {name}"));
            self.shared.borrow_mut().has_run_command = true;
            command(node);
        }
    }
}
