//! The members, the resource and the clients of a story.

use std::cell::Cell;
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::objects::MAX_OPEN;
use stormglass_kit::{ClientHandle, Work, addresses_of, idle_traffic};
use stormglass_mutex::bugs::Bug;
use stormglass_mutex::message::Change;
use stormglass_mutex::protocol::Algorithm;
use stormglass_mutex::spec::{self, Ghost};
use stormglass_mutex::{client, member, resource};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// The longest time for which a client may be in the critical section.
pub(super) const LEASE: Duration = Duration::from_millis(200);

/// The time for which a member of a ring takes each token for a copy of one that its former process had.
pub(super) const COPIES: Duration = Duration::from_secs(20);

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) algorithm: Algorithm,
    pub(super) members: Vec<NodeId>,
    pub(super) resource: NodeId,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts members, which execute one of these algorithms, and the resource. All properties of `spec` are checked after every
    /// step, and the history of all clients at the end.
    pub(super) fn new(stage: &Stage, algorithms: &[Algorithm], count: u64) -> Cluster {
        let base = kit::Cluster::new(stage);
        let world = stage.world();
        let algorithm = algorithms[world.stream("algorithm").below(algorithms.len() as u64) as usize];
        let members = base.start_servers("member", 0..count as u32, member::run, |member| member::Config {
            member,
            members: addresses_of("member", 0..count),
            algorithm,
            lease: LEASE,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        });
        let config = resource::Config {
            compact_after: 2000,
            bugs: base.bugs,
            probe: base.probe.clone(),
            ..Default::default()
        };
        let resource = kit::start_server(world, "resource", config, resource::run);
        base.check_history(spec::linearizable);
        Cluster { base, algorithm, members, resource }
    }

    /// Returns the nodes of the members and of the resource.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        [&self.members[..], &[self.resource]].concat()
    }

    /// Starts clients that work on some of the keys, and think up to this long in the critical section.
    pub(super) fn work(&self, clients: u64, keys: u64, count: u64, think: Duration) {
        for _ in 0..clients {
            let (probe, members) = (self.probe.clone(), addresses_of("member", 0..self.members.len()));
            let retry = self.some_retry();
            self.clients.start(move |handle| {
                let think = think.mul_f64(below(1000) as f64 / 1000.0);
                let client =
                    client::Client::new(members, "resource:7000".into(), retry, probe).thinking(think);
                Client { handle, client }.work(keys, count)
            });
        }
    }

    /// Starts a client of one member that no reduced run leaves out.
    pub(super) fn client_of(&self, member: usize, name: &str, work: impl Work<Client>) {
        let (probe, members) = (self.probe.clone(), addresses_of("member", [member]));
        self.clients.start_named(name, move |handle| {
            let client = client::Client::new(members, "resource:7000".into(), Retry::default(), probe);
            work(Client { handle, client })
        });
    }

    /// In half of the runs, waits until the members pass the token on as it is. At first each makes a new one of it, and X1 and X2
    /// compare only entries with the same token.
    pub(super) async fn mature(&self) {
        if self.world().stream("age").below(2) == 1 {
            sleep(COPIES).await;
        }
    }

    /// Returns the member at which a client is inside.
    pub(super) fn inside(&self) -> Option<usize> {
        self.ghost(|ghost| ghost.members().last().copied()).map(|member| member as usize)
    }

    /// Waits until another client enters, for at most a second.
    pub(super) async fn next_enters(&self) {
        let entries = || self.ghost(Ghost::count);
        let before = entries();
        for _ in 0..200 {
            if entries() > before {
                return;
            }
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Claims that a new client of a member can enter and change a value within this time.
    pub(super) async fn answers(&self, member: usize, name: &str, within: Duration) {
        let is_answered = Rc::new(Cell::new(false));
        let answered = is_answered.clone();
        self.client_of(member, name, move |mut client| async move {
            while !client.append().await {}
            answered.set(true);
        });
        let describe = || format!("the client of member {member} waits, {:?}", self.algorithm);
        self.stage.converges(within, "a new client can enter", || is_answered.get(), describe).await;
    }

    /// Waits until every client has finished. Then members are silent, except for the token, and on a ring all know the highest
    /// one as their coordinator.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.base.finish(Duration::from_secs(60)).await;
        let is_ring = self.algorithm.tolerates_failures();
        if is_ring {
            let highest = Some(self.members.len() as u32 - 1);
            let known = || self.ghost(|ghost| ghost.coordinators().clone());
            let agree = || known().values().all(|coordinator| *coordinator == highest);
            let describe = || format!("the coordinators by member are {:?}", known());
            self.stage.converges(Duration::from_secs(20), "the highest member leads", agree, describe).await;
        }
        // Messages of the storm may be late by 12 s.
        let (settle, watched) = (Duration::from_secs(15), Duration::from_secs(4));
        let sent = idle_traffic(&self.stage, settle, watched).await.messages;
        // The token rests for 50 ms at each member, and takes up to 10 ms to the next.
        let limits = if is_ring && self.members.len() > 1 { 2 * 60..=2 * 81 } else { 0..=0 };
        self.stage.claim(limits.contains(&sent), "idle members send only the token", || {
            format!("{sent} messages in {watched:?}; expected: {limits:?} ({:?})", self.algorithm)
        });
    }
}

/// A client, which has one operation at a time.
pub(super) struct Client {
    handle: ClientHandle,
    client: client::Client,
}

impl Client {
    /// Reads and changes values, this many times.
    async fn work(mut self, keys: u64, count: u64) {
        let (handle, mut open) = (self.handle.clone(), 0);
        for _ in handle.steps(0..count) {
            sleep(Duration::from_millis(below(20))).await;
            let key = ["a", "", "é", "a longer key"][below(keys) as usize];
            if below(4) == 0 || open == MAX_OPEN {
                _ = handle.perform(format!("get of {key:?}"), self.client.get(key)).await;
                continue;
            }
            // Long values differ, too: the checker would have to try all orders of equal ones.
            let padding = "x".repeat(if below(10) == 0 { 1000 } else { 0 });
            let value = format!("{}.{}{padding},", handle.name(), handle.next_number());
            let change = if below(4) == 0 { Change::Put(value) } else { Change::Append(value) };
            let updated = handle.perform(format!("update of {key:?}"), self.client.update(key, change)).await;
            open += u32::from(updated.is_err());
        }
    }

    /// Reads the value to which it appends.
    pub(super) async fn read(&mut self) {
        _ = self.handle.perform("get", self.client.get("a")).await;
    }

    /// Appends to a value. Returns whether the resource has confirmed it.
    pub(super) async fn append(&mut self) -> bool {
        let value = format!("{}.{},", self.handle.name(), self.handle.next_number());
        self.handle.perform("append", self.client.update("a", Change::Append(value))).await.is_ok()
    }
}
