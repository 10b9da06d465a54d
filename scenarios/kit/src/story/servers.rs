//! Servers that a supervisor restarts, and what a story does to the servers of a cluster.

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::bugs::Known;
use stormglass_base::pieces::PIECE;
use stormglass_base::probe::{Ghost, Probe};
use stormglass_base::server_config::ServerConfig;
use stormglass_harness::Stage;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::observer::{observer, planted_bugs};

/// Starts the only server of a system, at "server:7000", with the bug that the run plants. The properties of the
/// system's `spec` are checked after every step.
pub fn single_server<B, G, F>(stage: &Stage, run: fn(ServerConfig<B, G>) -> F) -> (NodeId, Probe<G>)
where
    B: Known,
    G: Ghost,
    F: Future<Output = io::Result<()>> + 'static,
{
    let (probe, bugs) = (observer(stage), planted_bugs(stage));
    let config = ServerConfig { bugs, probe: probe.clone(), ..ServerConfig::default() };
    (start_server(stage.world(), "server", config, run), probe)
}

/// Starts a node that runs a server under [`supervise`].
pub fn start_server<C, F, T, E>(world: World, name: &str, config: C, run: fn(C) -> F) -> NodeId
where
    C: Clone + 'static,
    F: Future<Output = Result<T, E>> + 'static,
    T: 'static,
    E: 'static,
{
    world.node(name, move || {
        let config = config.clone();
        async move { drop(supervise(config, run).await) }
    })
}

/// Runs a server until it ends without an error. After an error it starts again with the same configuration,
/// 50 ms later, as a new process that reads what is on the disk.
pub async fn supervise<C, F, T, E>(config: C, run: impl Fn(C) -> F) -> T
where
    C: Clone,
    F: Future<Output = Result<T, E>>,
{
    loop {
        match run(config.clone()).await {
            Ok(end) => return end,
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    }
}

/// Draws the length of the pieces in which servers send their states: often so short that most states need several.
pub fn some_piece(world: World) -> usize {
    [PIECE, 100, 1000][world.stream("pieces").below(3) as usize]
}

/// Delays a fifth of the servers' disk operations, so that power often fails between a message and the fsync that it must wait
/// for.
pub fn slow_disks(world: World, servers: &[NodeId], delay: Duration) {
    for server in servers {
        let slow = FaultRule::new(Fault::Stall(delay)).rate(Ratio::percent(20));
        world.disk(*server, |disk| disk.fault(slow));
    }
}

/// The servers of one cluster, by their index. Clones are the same servers.
#[derive(Clone)]
pub struct Servers {
    world: World,
    nodes: Rc<[NodeId]>,
    /// Which servers [`isolate`](Servers::isolate) has not cut off.
    connected: Rc<RefCell<Vec<bool>>>,
}

impl Servers {
    /// Creates it from nodes that run already.
    pub fn new(world: World, nodes: Vec<NodeId>) -> Servers {
        Servers { world, connected: Rc::new(RefCell::new(vec![true; nodes.len()])), nodes: nodes.into() }
    }

    /// Returns the nodes in the order of their indices.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.nodes.to_vec()
    }

    /// Returns the indices of all servers.
    pub fn all(&self) -> Vec<usize> {
        (0..self.nodes.len()).collect()
    }

    /// Ends the server's process. Its host keeps running, so its disk loses nothing.
    pub fn crash(&self, index: usize) {
        self.world.crash(self.nodes[index]);
    }

    /// Cuts the power of the server's host: what was not synced may be lost.
    pub fn power_off(&self, index: usize) {
        self.world.power_off(self.nodes[index]);
    }

    /// Starts a server that is down. Does nothing if it is up.
    pub fn restart(&self, index: usize) {
        self.world.restart(self.nodes[index]);
    }

    /// Starts every server that is down.
    pub fn restart_all(&self) {
        self.all().into_iter().for_each(|index| self.restart(index));
    }

    /// Cuts the links between a server and all others, in both directions.
    pub fn isolate(&self, index: usize) {
        self.connected.borrow_mut()[index] = false;
        let one = self.nodes[index];
        let others: Vec<NodeId> = self.nodes.iter().copied().filter(|node| *node != one).collect();
        self.world.partition(&[one], &others);
    }

    /// Restores the links between a server and all others that are not isolated.
    pub fn reconnect(&self, index: usize) {
        self.connected.borrow_mut()[index] = true;
        for other in self.connected().into_iter().filter(|other| *other != index) {
            self.world.heal_between(self.nodes[index], self.nodes[other]);
        }
    }

    /// Returns the indices of the servers that are not isolated.
    pub fn connected(&self) -> Vec<usize> {
        let connected = self.connected.borrow();
        (0..connected.len()).filter(|index| connected[*index]).collect()
    }

    /// Restores all links, then cuts those between the groups.
    pub fn split(&self, groups: &[&[usize]]) {
        let nodes = |group: &[usize]| group.iter().map(|index| self.nodes[*index]).collect::<Vec<_>>();
        self.world.heal();
        for (first, one) in groups.iter().enumerate() {
            for other in &groups[first + 1..] {
                self.world.partition(&nodes(one), &nodes(other));
            }
        }
    }
}
