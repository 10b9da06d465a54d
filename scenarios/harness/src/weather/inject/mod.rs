//! Injects the strikes of a plan. This file decides when and where; `effects` has what each kind does.

mod effects;
mod sequence;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{self, LocalBoxFuture, join_all, select};
use futures::stream::{self, StreamExt};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::aim::Traffic;
use super::storm::{Targets, happens, stream};
use super::strike::Roles;
use super::{Kind, Strike, Target};
use crate::support::streams::RandomStream;
use crate::support::units::span;

/// The longest wait of a strike for its target to begin a sync.
const SYNC_WAIT: Duration = Duration::from_millis(400);

/// The interval at which a strike tests a condition that it waits for.
const POLL: Duration = Duration::from_millis(10);

type Hook = Rc<dyn Fn(NodeId)>;

/// What a story and its storm share.
#[derive(Default)]
pub(crate) struct Shared {
    pub(crate) find_leader: Option<Rc<dyn Fn() -> LocalBoxFuture<'static, Option<NodeId>>>>,
    pub(crate) on_upgrade: Option<Hook>,
    pub(crate) on_wipe: Option<Hook>,
    pub(crate) commands: BTreeMap<String, Hook>,
    /// The outage of each server that has one.
    pub(crate) outages: BTreeMap<NodeId, Kind>,
    pub(crate) slow: Vec<NodeId>,
    /// The end of the latest stall of each disk.
    pub(crate) stalls: BTreeMap<NodeId, Duration>,
    /// The servers that have lost synced data.
    pub(crate) damaged: Vec<NodeId>,
    /// A line for each strike that has taken place.
    pub(crate) struck: Vec<String>,
    /// The same strikes in the syntax of a story file, if they are wanted.
    pub(crate) sequence: Option<Vec<String>>,
    pub(crate) has_run_command: bool,
    /// Resolves when the story wants the storm to end before its time.
    pub(crate) early_end: Option<future::Shared<LocalBoxFuture<'static, ()>>>,
}

/// Sleeps, unless the storm ends early.
pub(super) async fn sleep_in_storm(shared: &RefCell<Shared>, duration: Duration) {
    let early_end = shared.borrow().early_end.clone();
    match early_end {
        Some(end) => drop(select(end, pin!(sleep(duration))).await),
        None => sleep(duration).await,
    }
}

/// A strike whose time has come.
struct Due<'a> {
    strike: &'a Strike,
    /// The servers by their ranks.
    ranking: Vec<NodeId>,
    /// The source of its details, such as the bit that flips.
    random: u64,
    /// Whether its target has just begun a sync.
    meets_sync: bool,
}

/// An answer of the story to the question who leads.
#[derive(Clone, Copy)]
struct Leader {
    node: NodeId,
    at: Duration,
}

struct Injector<'a> {
    world: World,
    targets: &'a Targets,
    shared: &'a RefCell<Shared>,
    traffic: Traffic<'a>,
    began: Duration,
    /// The ranking of each [`Roles`] so far, by its random number.
    rankings: RefCell<BTreeMap<u64, Vec<NodeId>>>,
    /// The latest leader that the story has named. A guess from the traffic is not reported.
    leader: Cell<Option<Leader>>,
    /// The number of partitions that cut each link.
    cuts: RefCell<BTreeMap<[NodeId; 2], usize>>,
}

/// Injects the strikes, and returns when all have ended.
pub(super) async fn run(targets: &Targets, shared: &RefCell<Shared>, strikes: &[Strike]) {
    if strikes.is_empty() {
        return;
    }
    let world = targets.world;
    let injector = Injector {
        world,
        targets,
        shared,
        traffic: Traffic::new(targets),
        began: world.now(),
        rankings: RefCell::default(),
        leader: Cell::default(),
        cuts: RefCell::default(),
    };
    // One after the other, so that the decisions about them keep their order whichever `shrink` removes.
    let due = stream::iter(strikes).filter_map(|strike| injector.wait_for(strike, strikes));
    select(pin!(due.for_each_concurrent(None, |due| injector.strike(due))), pin!(injector.traffic.watch()))
        .await;
}

impl Due<'_> {
    fn nodes(&self, targets: &[Target]) -> Vec<NodeId> {
        let find = |target: &Target| match *target {
            Target::Node(node) => Some(node),
            Target::Leader => self.ranking.first().copied(),
            Target::Follower(nth) => self.ranking.get(1..)?.get(nth).copied(),
        };
        targets.iter().filter_map(find).collect()
    }

    fn pick<T: Clone>(&self, items: &[T]) -> Option<T> {
        items.get(self.random.checked_rem(items.len() as u64)? as usize).cloned()
    }
}

impl Injector<'_> {
    /// Waits until this time of the storm. Faults with one time strike in one step.
    async fn until(&self, time: Duration) {
        let left = (self.began + time).saturating_sub(self.world.now());
        if !left.is_zero() {
            sleep_in_storm(self.shared, left).await;
        }
    }

    async fn wait_for<'s>(&self, strike: &'s Strike, all: &[Strike]) -> Option<Due<'s>> {
        self.until(strike.at).await;
        if self.shared.borrow().early_end.as_ref().is_some_and(|end| end.peek().is_some()) {
            return None;
        }
        let fault = strike.kind.fault()?;
        let is_named =
            strike.targets.iter().chain(&strike.others).all(|target| matches!(target, Target::Node(_)));
        let ranking = match strike.drawn {
            Some(drawn) => self.ranking(drawn.roles).await,
            None if is_named => self.targets.servers.to_vec(),
            None => self.ranking(Roles { random: strike.at.as_nanos() as u64, is_aimed: true }).await,
        };
        let mut due = Due {
            strike,
            meets_sync: false,
            ranking,
            random: stream(self.world, RandomStream::Weather("details")).next_u64(),
        };
        if strike.drawn.is_some_and(|drawn| drawn.waits_for_sync)
            && let [node] = due.nodes(&strike.targets)[..]
        {
            // It delays neither a later strike nor the end of the storm, and leaves a pause half of its length.
            let next = all.iter().map(|other| other.at).find(|at| *at > strike.at).unwrap_or(strike.end());
            let most = if strike.kind == Kind::Pauses { SYNC_WAIT.min(strike.lasts / 2) } else { SYNC_WAIT };
            let sync = pin!(self.world.next_sync(node));
            let timeout = pin!(self.until(next.min(strike.at + most)));
            due.meets_sync =
                matches!(select(sync, timeout).await, future::Either::Left(_)) && self.world.is_up(node);
        }
        happens(self.world, fault).then_some(due)
    }

    async fn ranking(&self, roles: Roles) -> Vec<NodeId> {
        if let Some(known) = self.rankings.borrow().get(&roles.random) {
            return known.clone();
        }
        let mut servers = self.targets.servers.to_vec();
        let mut random = roles.random;
        for count in (2..=servers.len()).rev() {
            servers.swap(count - 1, (random % count as u64) as usize);
            random = random.rotate_right(7);
        }
        servers.sort_by_key(|server| !self.is_available(*server));
        if roles.is_aimed {
            let find = self.shared.borrow().find_leader.clone();
            let told = futures::future::OptionFuture::from(find.map(|find| find())).await.flatten();
            let available =
                Vec::from_iter(servers.iter().copied().filter(|server| self.is_available(*server)));
            let told = told.filter(|leader| available.contains(leader));
            self.leader.set(told.map(|node| Leader { node, at: self.world.now() }));
            let leader = told.or_else(|| self.traffic.busiest(&available));
            servers.sort_by_key(|server| Some(*server) != leader);
        }
        self.rankings.borrow_mut().insert(roles.random, servers.clone());
        servers
    }

    fn is_available(&self, node: NodeId) -> bool {
        self.world.is_up(node) && !self.shared.borrow().outages.contains_key(&node)
    }

    async fn strike(&self, due: Due<'_>) {
        let is_drawn = due.strike.drawn.is_some();
        let nodes = match due.strike.kind {
            Kind::Partitions => return self.partition(&due).await,
            Kind::ClientPauses if is_drawn => Vec::from_iter(due.pick(self.targets.clients())),
            Kind::Clocks if is_drawn && due.ranking.is_empty() => {
                Vec::from_iter(due.pick(self.targets.clients()))
            }
            // No protocol keeps data that a majority has lost.
            kind if is_drawn
                && kind.destroys_data()
                && self.shared.borrow().damaged.len() >= self.max_damaged() =>
            {
                Vec::from_iter(due.pick(&self.shared.borrow().damaged))
            }
            _ => due.nodes(&due.strike.targets),
        };
        join_all(nodes.into_iter().map(|node| self.strike_node(&due, node))).await;
    }

    fn max_damaged(&self) -> usize {
        (self.targets.servers.len().saturating_sub(1) / 2).min(self.targets.max_down).max(1)
    }

    async fn strike_node(&self, due: &Due<'_>, node: NodeId) {
        let (kind, down) = (due.strike.kind, &self.targets.down);
        if !kind.is_outage() {
            return self.affect(due, node).await;
        }
        if due.strike.drawn.is_some() {
            let has_room =
                || down.get() < self.targets.max_down && !self.shared.borrow().outages.contains_key(&node);
            while kind == Kind::Upgrades && !has_room() {
                sleep(POLL).await;
            }
            if !has_room() || kind != Kind::Upgrades && !self.world.is_up(node) {
                return;
            }
        }
        down.set(down.get() + 1);
        self.shared.borrow_mut().outages.insert(node, kind);
        self.affect(due, node).await;
        self.shared.borrow_mut().outages.remove(&node);
        down.set(down.get() - 1);
    }

    /// Returns the time until a strike ends.
    fn left(&self, strike: &Strike) -> Duration {
        (self.began + strike.end()).saturating_sub(self.world.now())
    }

    /// Adds a line about a strike to the outcome.
    fn report(&self, due: &Due<'_>, whom: &str) {
        let strike = due.strike;
        let event = if due.meets_sync { ", as it began a sync" } else { "" };
        let role =
            self.leader.get().map_or_else(String::new, |Leader { node, at }| match at == self.world.now() {
                true => format!(" ({} is the leader)", self.world.name(node)),
                false => format!(" ({} was the leader at {})", self.world.name(node), span(at)),
            });
        let noun = strike.kind.fault().map_or("fault", |fault| fault.noun());
        let lasts = match strike.kind {
            Kind::Resets | Kind::Commands => String::new(),
            _ if self.left(strike).is_zero() => String::new(),
            _ => format!(" for {}", span(self.left(strike))),
        };
        self.shared
            .borrow_mut()
            .struck
            .push(format!("at {}{lasts}: {noun}: {whom}{event}{role}", span(self.world.now())));
    }
}
