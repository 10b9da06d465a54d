//! The tasks of a server: its timers, its port and its disk.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass::labs::Setup;
use stormglass::labs::raft::Machine;
use stormglass::sim::fs;
use stormglass::sim::net::rpc;
use stormglass::sim::sync::Mutex;
use stormglass::sim::task::spawn;
use stormglass::sim::time::{Instant, sleep};

use super::state::{Append, Durable, Reply, State, Vote};

pub(crate) const NEVER_SYNCS: &str = "never-syncs";

const HEARTBEAT: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone)]
pub(crate) struct Server {
    pub(crate) state: Rc<RefCell<State>>,
    /// The summary of what is in the file. The lock keeps writes in order.
    saved: Rc<Mutex<[u64; 5]>>,
    /// Whether a round of `Append` is about to begin, which new entries can share.
    is_round_due: Rc<Cell<bool>>,
}

impl Server {
    pub(crate) async fn open(setup: Setup, machine: Machine) -> io::Result<Server> {
        let durable = match fs::read("state").await {
            Ok(bytes) => serde_json::from_slice(&bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Durable::default(),
            Err(error) => return Err(error),
        };
        let mut port = rpc::Server::bind(setup.listen).await?;
        let state = Rc::new(RefCell::new(State::new(setup, durable, machine)));
        let server = Server { state, saved: Rc::default(), is_round_due: Rc::default() };
        let (votes, appends) = (server.clone(), server.clone());
        port.on(move |_, vote: Vote| votes.clone().answer(move |state| state.on_vote(&vote)));
        port.on(move |_, append: Append| appends.clone().answer(|state| state.on_append(append)));
        drop(spawn(port.serve()));
        drop(spawn(server.clone().elections()));
        drop(spawn(server.clone().heartbeats()));
        Ok(server)
    }

    /// Returns once the current state is on the disk.
    async fn save(&self) {
        let mut saved = self.saved.lock().await;
        let summary = self.state.borrow().summary();
        if *saved != summary {
            let bytes = serde_json::to_vec(&self.state.borrow().durable).expect("the state has no maps");
            let syncs = !self.state.borrow().has(NEVER_SYNCS);
            replace_file(&bytes, syncs).await.expect("the disks of the labs do not fail");
            *saved = summary;
        }
    }

    async fn answer(self, handle: impl FnOnce(&mut State) -> Reply) -> Reply {
        let reply = handle(&mut self.state.borrow_mut());
        self.save().await;
        reply
    }

    fn peers(&self) -> Vec<usize> {
        let setup = &self.state.borrow().setup;
        (0..setup.servers.len()).filter(|peer| *peer != setup.me).collect()
    }

    async fn call<R: rpc::Request>(&self, peer: usize, request: &R) -> Option<R::Reply> {
        let address = self.state.borrow().setup.servers[peer].clone();
        rpc::call(address.as_str(), request, TIMEOUT).await.ok()
    }

    async fn elections(self) {
        loop {
            sleep(Duration::from_millis(10)).await;
            if self.state.borrow().leads() || Instant::now() < self.state.borrow().deadline {
                continue;
            }
            let vote = self.state.borrow_mut().campaign();
            self.save().await;
            for peer in self.peers() {
                drop(spawn(self.clone().ask(peer, vote.clone())));
            }
        }
    }

    async fn ask(self, peer: usize, vote: Vote) {
        if let Some(reply) = self.call(peer, &vote).await
            && self.state.borrow_mut().on_voted(&vote, &reply)
        {
            self.replicate_soon();
        }
    }

    async fn heartbeats(self) {
        loop {
            sleep(HEARTBEAT).await;
            self.replicate_soon();
        }
    }

    pub(crate) fn replicate_soon(&self) {
        if !self.state.borrow().leads() || self.is_round_due.replace(true) {
            return;
        }
        let server = self.clone();
        drop(spawn(async move {
            sleep(Duration::from_millis(10)).await;
            server.is_round_due.set(false);
            for peer in server.peers() {
                drop(spawn(server.clone().replicate(peer)));
            }
        }));
    }

    async fn replicate(self, peer: usize) {
        loop {
            let Some(append) = self.state.borrow().append_for(peer) else { return };
            self.save().await;
            let Some(reply) = self.call(peer, &append).await else { return };
            if !self.state.borrow_mut().on_appended(peer, &append, &reply) {
                return;
            }
        }
    }
}

async fn replace_file(bytes: &[u8], syncs: bool) -> io::Result<()> {
    let file = fs::File::create("state.new").await?;
    file.write_all_at(bytes, 0).await?;
    if syncs {
        file.sync_all().await?;
    }
    fs::rename("state.new", "state").await?;
    if syncs { fs::sync_dir(".").await } else { Ok(()) }
}
