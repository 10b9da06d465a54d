//! Records the random faults of a simulated run as a script, and replays them on a real cluster.
//!
//! A real cluster may elect a different leader, and its disk operations and messages cannot trigger
//! faults. So the script stores the time of each fault and which server was leader then. Fixed
//! sequences need no script, because they work in both kinds of runs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use serde::{Deserialize, Serialize};
use stormglass_sim::NodeId;
use stormglass_sim::activity::{Action, Event, LogLevel, next_event_down_to};

use super::{Cause, Due, Injector};
use crate::weather::partition::Shape;
use crate::weather::strike::{Drawn, Roles};
use crate::weather::{Kind, Strike, Target};

/// How much earlier or later than in the recorded run a log line may come.
const LINE_TOLERANCE: Duration = Duration::from_millis(300);

/// The date and time words to ignore when comparing a real log line with a simulated one.
const DATE_WORDS: &str = "Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec Mon Tue Wed Thu Fri Sat Sun AM PM";

/// Whether a storm records its faults in a script or replays them from one.
#[derive(Clone)]
pub(crate) enum Script {
    Record(Vec<Entry>),
    /// The storm injects `entries` instead of random faults. `tables` maps each node's name to the
    /// story file table that defines the node.
    Follow {
        entries: Vec<Entry>,
        tables: BTreeMap<String, String>,
    },
}

/// A recorded fault. Servers are identified by their indices in the storm's list of servers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    pub(crate) kind: Kind,
    /// Whether a disk operation or a message triggered the fault.
    pub(crate) was_triggered: bool,
    line: Option<Line>,
    at: Duration,
    lasts: Duration,
    targets: Vec<usize>,
    others: Vec<usize>,
    ranking: Vec<usize>,
    leader: Option<usize>,
    /// Whether the story reported the leader. If not, the leader is assumed to be the server that
    /// sends clearly the most data.
    is_leader_named: bool,
    /// Identifies the episode. Faults in the same episode target the same servers.
    episode: u64,
    random: u64,
    shape: usize,
    divides_clients: bool,
}

/// A log line that triggered a fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Line {
    text: String,
    printer: usize,
    /// The delay between the log line and the fault.
    delay: Duration,
}

/// Returns the first 12 words of a log line, skipping numbers and dates, which vary between runs.
fn constant_words(line: &str) -> impl Iterator<Item = &str> {
    let varies = |word: &str| word.contains(char::is_numeric) || DATE_WORDS.split(' ').any(|it| it == word);
    line.split(|c: char| !c.is_alphanumeric()).filter(move |word| !word.is_empty() && !varies(word)).take(12)
}

/// Maps the servers of the recorded run to the servers of this run.
struct Mapping {
    servers: Vec<NodeId>,
    /// The indices of the servers that faults have already targeted.
    struck: BTreeSet<usize>,
    /// The `Entry::episode` values of the faults replayed so far.
    episodes: BTreeSet<u64>,
}

impl Mapping {
    /// Maps the recorded leader to the current leader. A server that already had a fault is not
    /// remapped, since the failure may depend on its state. The exception is a new episode that
    /// targets the leader.
    fn align(
        &mut self,
        entry: &Entry,
        leader: Option<NodeId>,
        are_replicas: impl Fn(NodeId, NodeId) -> bool,
    ) {
        let is_new = self.episodes.insert(entry.episode);
        if let Some(recorded) = entry.leader.filter(|it| *it < self.servers.len())
            && let Some(present) = self.servers.iter().position(|server| Some(*server) == leader)
            && are_replicas(self.servers[recorded], self.servers[present])
            && (is_new && entry.targets.contains(&recorded)
                || self.struck.is_disjoint(&[recorded, present].into()))
        {
            self.servers.swap(recorded, present);
        }
        self.struck.extend(&entry.targets);
    }

    fn due(&self, entry: &Entry) -> Due {
        let nodes =
            |all: &[usize]| Vec::from_iter(all.iter().filter_map(|at| self.servers.get(*at).copied()));
        let targets = |all| nodes(all).into_iter().map(Target::Node);
        let drawn = Drawn {
            shape: Shape::ALL[entry.shape],
            divides_clients: entry.divides_clients,
            ..Drawn::plain(Roles { random: entry.episode, is_aimed: false, prefers_connected: false })
        };
        let strike = Strike::new(entry.kind, entry.at, entry.lasts, targets(&entry.targets));
        let strike = strike.from(targets(&entry.others)).drawn(drawn);
        Due { strike, ranking: nodes(&entry.ranking), random: entry.random, cause: None }
    }
}

impl Injector<'_> {
    /// Returns whether to skip this fault because it is random and a script is being replayed.
    pub(super) fn is_scripted(&self, strike: &Strike) -> bool {
        strike.drawn.is_some() && matches!(self.shared.borrow().script, Some(Script::Follow { .. }))
    }

    /// Adds a random fault to the script, if one is being recorded. This does not affect the run.
    pub(super) fn add_to_script(&self, due: &Due) {
        let is_recording = matches!(self.shared.borrow().script, Some(Script::Record(_)));
        let Some(drawn) = due.strike.drawn.filter(|_| is_recording) else { return };
        let position = |node| self.targets.servers.iter().position(|server| *server == node);
        let positions = |nodes: Vec<NodeId>| nodes.into_iter().filter_map(position).collect();
        let named = self.leader.get().filter(|it| it.at >= self.began + due.strike.at).map(|it| it.node);
        let line = match &due.cause {
            Some(Cause::Event { event: Event { node, action: Action::Printed(text), .. }, at }) => {
                position(*node).map(|printer| Line { text: text.clone(), printer, delay: self.now() - *at })
            }
            _ => None,
        };
        let entry = Entry {
            kind: due.strike.kind,
            was_triggered: due.cause.is_some() && line.is_none(),
            line,
            at: self.now(),
            lasts: self.left(&due.strike),
            targets: positions(due.nodes(&due.strike.targets)),
            others: positions(due.nodes(&due.strike.others)),
            ranking: positions(due.ranking.clone()),
            leader: named.or_else(|| self.traffic.dominant(&self.possible_leaders())).and_then(position),
            is_leader_named: named.is_some(),
            episode: drawn.roles.random,
            random: due.random,
            shape: Shape::ALL.iter().position(|shape| *shape == drawn.shape).unwrap_or(0),
            divides_clients: drawn.divides_clients,
        };
        if let Some(Script::Record(entries)) = &mut self.shared.borrow_mut().script {
            entries.push(entry);
        }
    }

    fn possible_leaders(&self) -> Vec<NodeId> {
        let can_lead =
            |it: &NodeId| self.world.is_up(*it) && !self.world.is_paused(*it) && !self.is_in_minority(*it);
        self.targets.servers.iter().copied().filter(can_lead).collect()
    }

    /// Injects the recorded faults, if a script is being replayed.
    pub(super) async fn follow_script(&self) {
        let Some(Script::Follow { entries, tables }) = self.shared.borrow().script.clone() else { return };
        let servers = self.targets.servers.to_vec();
        let mapping = RefCell::new(Mapping { servers, struck: BTreeSet::new(), episodes: BTreeSet::new() });
        let are_replicas =
            |one, other| tables.get(&self.world.name(one)) == tables.get(&self.world.name(other));
        let inject = async |mut entry: Entry| {
            let head_start = entry.line.as_ref().map_or(Duration::ZERO, |line| line.delay + LINE_TOLERANCE);
            self.until(entry.at.saturating_sub(head_start)).await;
            let find = self.shared.borrow().find_leader.clone().filter(|_| entry.is_leader_named);
            let named = OptionFuture::from(find.map(|find| find())).await.flatten();
            mapping.borrow_mut().align(
                &entry,
                named.or_else(|| self.traffic.busiest(&self.possible_leaders())),
                are_replicas,
            );
            if let Some(line) = entry.line.take() {
                let printer = mapping.borrow().servers.get(line.printer).copied();
                self.wait_for_line(line, printer, entry.at + LINE_TOLERANCE).await;
                entry.at = self.now();
            }
            if !self.has_ended_early() {
                let due = mapping.borrow().due(&entry);
                self.strike(due).await;
            }
        };
        join_all(entries.into_iter().map(&inject)).await;
    }

    /// Waits for a log line that matches the recorded line, and then for the recorded delay. Stops
    /// waiting for the line at `latest`.
    async fn wait_for_line(&self, Line { text, delay, .. }: Line, printer: Option<NodeId>, latest: Duration) {
        let is_alike = move |event: &Event| {
            Some(event.node) == printer
                && matches!(&event.action, Action::Printed(line) if constant_words(line).eq(constant_words(&text)))
        };
        if self.before(latest, next_event_down_to(LogLevel::Debug, Box::new(is_alike))).await.is_some() {
            self.until(self.now() + delay).await;
        }
    }
}
