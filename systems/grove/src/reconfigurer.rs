//! The process of a reconfigurer: looks for servers that fail or are back, and replaces the configuration.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::pieces::{self, PIECE};
use stormglass_base::retry::{Backoff, Retry};
use stormglass_base::rsm::{Client, Reply};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::below;
use stormglass_sim::reachable;
use stormglass_sim::time::sleep;

use crate::bugs::{Bug, Bugs};
use crate::message::{
    BecomePrimary, Config as Servers, ConfigStatus, GetConfig, GetState, GetStatus, ReserveEpochAndGetConfig,
    SetState, State, Status, TryWriteConfig,
};
use crate::protocol::next_servers;

/// The time limit for a reply.
const REPLY: Duration = Duration::from_millis(500);

/// The pause before the servers are asked for their status. It grows with each change that failed: two reconfigurers that work
/// at the same pace would stop each other again and again.
const PAUSE: Backoff = Backoff { first: Duration::from_millis(500), most: Duration::from_secs(4) };

/// The configuration of a reconfigurer.
#[derive(Debug, Clone)]
pub struct Config {
    /// The addresses of all servers, in the same order as at each of them.
    pub servers: Vec<String>,
    /// The addresses of the configuration service.
    pub config_service: Vec<String>,
    /// The length of the pieces in which a long state is sent.
    pub piece: usize,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Default for Config {
    /// No servers.
    fn default() -> Self {
        Config { servers: Vec::new(), config_service: Vec::new(), piece: PIECE, bugs: Bugs::NONE }
    }
}

/// Runs a reconfigurer.
///
/// # Panics
/// Panics if the configuration service has no addresses.
pub fn run(config: Config) -> LocalBoxFuture<'static, Infallible> {
    Box::pin(async move {
        let service = Client::new(config.config_service.clone());
        let mut reconfigurer = Reconfigurer { config, service };
        let (mut wanted, mut tries) = (None, 1);
        loop {
            sleep(PAUSE.draw(tries)).await;
            let Some(current) = reconfigurer.ask(&GetConfig).await else { continue };
            let alive = reconfigurer.alive().await;
            let next = next_servers(&current, &alive).map(|next| (current.epoch, next));
            // One lost message does not change the configuration.
            if let Some((_, servers)) = next.clone().filter(|_| next == wanted) {
                let is_done = reconfigurer.replace(&current, servers, &alive).await.is_some();
                tries = if is_done { 1 } else { tries + 1 };
            }
            wanted = next;
        }
    })
}

struct Reconfigurer {
    config: Config,
    service: Client,
}

impl Reconfigurer {
    /// Replaces the configuration. Returns `None` if a step fails: the next attempt begins again.
    async fn replace(
        &mut self,
        current: &Servers,
        servers: Vec<u32>,
        alive: &BTreeMap<u32, Status>,
    ) -> Option<()> {
        let (epoch, old) = self.ask(&ReserveEpochAndGetConfig).await?;
        if old != *current {
            return None;
        }
        let state = self.state_of(&old, epoch, alive).await?;
        let config = Servers { epoch, servers };
        let begun =
            join_all(config.servers.iter().map(|server| self.set_state(*server, &config, &state))).await;
        let has_begun = |reply: &Option<Result<(), u64>>| *reply == Some(Ok(()));
        let needed = if self.config.bugs.has(Bug::BeginsEarly) { 1 } else { begun.len() };
        if !begun[..needed].iter().all(has_begun) {
            return None;
        }
        let write = TryWriteConfig { config };
        loop {
            match self.ask(&write).await? {
                ConfigStatus::Written => break,
                ConfigStatus::Leased(left) => sleep(left).await,
                ConfigStatus::Stale => return None,
            }
        }
        reachable!("grove: a reconfigurer replaced the servers");
        self.call(write.config.servers[0], &BecomePrimary { epoch }).await?.ok()
    }

    /// Seals one of the old servers that answer, and returns its state. Any has all that is committed.
    async fn state_of(&self, old: &Servers, epoch: u64, alive: &BTreeMap<u32, Status>) -> Option<State> {
        if old.servers.is_empty() {
            return Some(State::default());
        }
        // A server in an earlier epoch has lost its disk, and may since have received an outdated state.
        let has_state = |server: &u32| alive.get(server).is_some_and(|status| status.epoch >= old.epoch);
        let mut sources: Vec<u32> = old.servers.iter().copied().filter(has_state).collect();
        let mut found = None;
        while !sources.is_empty() && (found.is_none() || self.config.bugs.has(Bug::SealsAll)) {
            let source = sources.swap_remove(below(sources.len() as u64) as usize);
            let state = self.get_state(source, epoch).await;
            found = found.or(state);
        }
        found
    }

    async fn get_state(&self, server: u32, epoch: u64) -> Option<State> {
        let state = self.call(server, &GetState { epoch }).await?.ok()?;
        pieces::download(self.address(server)?, state, self.config.piece, REPLY).await
    }

    async fn set_state(&self, server: u32, config: &Servers, state: &State) -> Option<Result<(), u64>> {
        let address = self.address(server)?;
        let state = pieces::upload(address, state.clone(), self.config.piece, REPLY).await?;
        let limit = state.time_limit(REPLY);
        pieces::call(address, &SetState { config: config.clone(), state }, limit).await
    }

    /// Returns the servers that answer.
    async fn alive(&self) -> BTreeMap<u32, Status> {
        let statuses =
            self.config.servers.iter().map(|address| rpc::call(address.as_str(), &GetStatus, REPLY));
        let statuses = (0..).zip(join_all(statuses).await);
        statuses.filter_map(|(server, status)| Some((server, status.ok()?))).collect()
    }

    /// Sends a request to the configuration service, for some seconds.
    async fn ask<T, R: Request<Reply = Reply<T>>>(&mut self, request: &R) -> Option<T> {
        let retry = Retry { reply: REPLY, patience: Some(6 * REPLY), ..Retry::default() };
        self.service.read(request, retry).await
    }

    /// Sends a request to a server, up to three times.
    async fn call<R: Request>(&self, server: u32, request: &R) -> Option<R::Reply> {
        pieces::call(self.address(server)?, request, REPLY).await
    }

    fn address(&self, server: u32) -> Option<&str> {
        self.config.servers.get(server as usize).map(String::as_str)
    }
}
