//! The process of a member: sends and receives the messages for [`Membership`].

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all, select_all};
use stormglass_base::requests;
use stormglass_base::storage::log::{LogError, Place};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use stormglass_sim::{rand, select, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::message::{Gossip, Leave, Members, Ping, PingReq, Sync, Update};
use crate::protocol::{self, Membership};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Ping -> Gossip;
    PingReq -> Gossip;
    Sync -> Vec<Update>;
    Members -> Vec<Update>;
    Leave -> ();
}

/// The configuration of a member.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address by which the others reach it. It is also its name.
    pub name: String,
    /// Addresses of members through which it joins. Its own may be among them.
    pub seeds: Vec<String>,
    /// The directory for the number of its starts, created if necessary.
    pub directory: PathBuf,
    /// The parameters of the protocol.
    pub protocol: protocol::Config,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, no seeds, directory `swim`.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            name: "127.0.0.1:7000".into(),
            seeds: Vec::new(),
            directory: "swim".into(),
            protocol: protocol::Config::default(),
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a member until it is asked to leave.
///
/// # Errors
/// See [`ServerError`]. The caller should start it again.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let starts =
            if config.bugs.has(Bug::StartsAtOne) { 1 } else { count_start(&config.directory).await? };
        let member = Rc::new(Member::new(config, starts));
        let this = member.clone();
        server.on(move |_, Ping(gossip)| {
            let reply = this.exchange(gossip);
            async move { reply }
        });
        let this = member.clone();
        server.on_maybe(move |_, PingReq { target, gossip }| {
            let (this, from) = (this.clone(), gossip.from.member.clone());
            this.change(|state, now| state.receive(gossip, now));
            async move {
                let has_answered = this.ping(&target).await;
                (has_answered || this.config.bugs.has(Bug::HelpersVouch)).then(|| this.gossip(&from))
            }
        });
        let this = member.clone();
        server.on(move |_, Sync(table)| {
            let known = this.change(|state, now| {
                state.merge(table, now);
                state.table()
            });
            async move { known }
        });
        let this = member.clone();
        server.on(move |_, Members| {
            let known = this.state.borrow().table();
            async move { known }
        });
        let this = member.clone();
        server.on(move |_, Leave| {
            let this = this.clone();
            async move { this.leave().await }
        });
        select! {
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            never = member.probe_in_turn() => match never {},
            never = member.synchronize() => match never {},
            () = member.has_left.notified() => Ok(()),
        }
    })
}

/// Returns the number of starts with this directory, and makes it durable.
async fn count_start(directory: &Path) -> Result<u32, LogError> {
    let place = Place::new(directory, 0);
    let before = place.read::<u32>().await?.and_then(|(starts, _)| starts.last().copied());
    let starts = before.unwrap_or_default() + 1;
    place.write([starts]).await?;
    Ok(starts)
}

struct Member {
    config: Config,
    state: RefCell<Membership>,
    has_left: Notify,
    start: Instant,
}

impl Member {
    fn new(config: Config, starts: u32) -> Member {
        let draw = |below: usize| rand::below(below as u64) as usize;
        let protocol = config.protocol.clone();
        let state = Membership::new(config.name.clone(), starts, protocol, draw, config.bugs);
        let incarnation = state.own().status.incarnation;
        config.probe.observe(|| Observation::Started { member: config.name.clone(), incarnation });
        let member =
            Member { config, state: RefCell::new(state), has_left: Notify::new(), start: Instant::now() };
        member.change(|_, _| ());
        member
    }

    /// Changes the view, which is observed.
    fn change<T>(&self, act: impl FnOnce(&mut Membership, Duration) -> T) -> T {
        let (state, clock) = (&mut *self.state.borrow_mut(), self.start.elapsed());
        let result = act(state, clock);
        let count = state.count();
        for update in state.changes() {
            let by = self.config.name.clone();
            self.config.probe.observe(|| Observation::Learned { by, update, clock, count });
        }
        result
    }

    /// Returns what a message to this member carries.
    fn gossip(&self, to: &str) -> Gossip {
        let gossip = self.change(|state, _| state.gossip(to));
        let by = &self.config.name;
        self.config.probe.observe(|| Observation::Sent { by: by.clone(), updates: gossip.updates.clone() });
        gossip
    }

    /// Takes in what a request carries, and returns what the reply does.
    fn exchange(&self, gossip: Gossip) -> Gossip {
        let from = gossip.from.member.clone();
        self.change(|state, now| state.receive(gossip, now));
        self.gossip(&from)
    }

    /// Sends a ping, and returns whether it was acknowledged.
    async fn ping(&self, target: &str) -> bool {
        let ping = Ping(self.gossip(target));
        self.is_acknowledged(rpc::call(target, &ping, self.config.protocol.period).await)
    }

    /// Takes in what an acknowledgement carries, if there is one.
    fn is_acknowledged(&self, reply: Result<Gossip, rpc::Error>) -> bool {
        let Ok(gossip) = reply else { return false };
        self.change(|state, now| state.receive(gossip, now));
        true
    }

    /// Probes one member in each period (section 3.1).
    async fn probe_in_turn(&self) -> Infallible {
        loop {
            let end = Instant::now() + self.config.protocol.period;
            let next = self.change(|state, now| {
                state.expire(now);
                state.next_target()
            });
            if let Some((target, incarnation)) = next {
                self.config
                    .probe
                    .observe(|| Observation::Probed { by: self.config.name.clone(), target: target.clone() });
                if timeout_at(end, self.probe(&target)).await.is_err() {
                    self.config.probe.observe(|| Observation::Unanswered);
                    self.change(|state, now| state.suspect(target, incarnation, now));
                }
            }
            sleep_until(end).await;
        }
    }

    /// Waits until a member has acknowledged a ping, directly or through others.
    async fn probe(&self, target: &str) {
        let directly = async {
            if !self.ping(target).await {
                pending::<()>().await;
            }
        };
        let through_others = async {
            sleep(self.config.protocol.ack).await;
            let helpers = self.state.borrow().helpers(target);
            let asked = helpers.iter().filter(|_| !self.config.bugs.has(Bug::AsksNoHelpers));
            let requests = asked.map(|helper| Box::pin(self.ping_through(helper, target)));
            let mut waiting: Vec<_> = requests.collect();
            while !waiting.is_empty() {
                let (has_answered, _, others) = select_all(waiting).await;
                if has_answered {
                    return sometimes!(true, "swim: a member was reached through another one");
                }
                waiting = others;
            }
            pending().await
        };
        select! {
            () = directly => {}
            () = through_others => {}
        }
    }

    /// Asks a member to ping another one, and returns whether that one has answered.
    async fn ping_through(&self, helper: &str, target: &str) -> bool {
        let request = PingReq { target: target.to_owned(), gossip: self.gossip(helper) };
        self.is_acknowledged(rpc::call(helper, &request, self.config.protocol.period).await)
    }

    /// Exchanges all that is known with one other member: first to join, then from time to time, which also brings the sides of
    /// a former partition together.
    async fn synchronize(&self) -> Infallible {
        let protocol::Config { period, sync, .. } = self.config.protocol;
        loop {
            let partner = self.state.borrow().sync_partner(&self.config.seeds);
            if let Some(partner) = partner {
                let table = Sync(self.state.borrow().table());
                if let Ok(table) = rpc::call(&partner, &table, period).await {
                    self.change(|state, now| state.merge(table, now));
                }
            }
            let is_alone = self.state.borrow().count() == 1;
            sleep(if is_alone { period } else { period * sync }).await;
        }
    }

    /// Leaves: tells a few others, and ends the process soon after the reply. The others pass it on.
    async fn leave(&self) {
        self.change(|state, _| state.leave());
        if !self.config.bugs.has(Bug::LeavesSilently) {
            let others = self.state.borrow().helpers("");
            let told = join_all(others.iter().map(|other| self.ping(other)));
            _ = timeout(self.config.protocol.period, told).await;
        }
        self.has_left.notify_one();
    }
}
