//! The request router: admits the requests of clients, and executes them at the storage nodes. It has no state that may not
//! be lost.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::time::Instant;
use stormglass_sim::{select, sometimes};

use crate::bugs::{Bug, Bugs};
use crate::coordinator::{Coordinator, answer};
use crate::groups::Groups;
use crate::message::{
    Command, Effect, GetItem, Outcome, Refusal, Replenish, TransactGetItems, TransactWriteItems, WriteItem,
};
use crate::protocol::{LocalTokens, is_valid};

requests! {
    GetItem -> Result<Vec<i64>, Refusal>;
    WriteItem -> Result<Outcome, Refusal>;
    TransactWriteItems -> Result<Outcome, Refusal>;
    TransactGetItems -> Result<Vec<Vec<i64>>, Refusal>;
}

/// The configuration of a router.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the routers, from 1.
    pub index: u32,
    /// The addresses of the metadata service.
    pub metadata: Vec<String>,
    /// The addresses of the storage groups, in the order of their indices.
    pub storage: Vec<Vec<String>>,
    /// The address of global admission control; `None`: the partitions limit the throughput.
    pub admission: Option<String>,
    /// The time limits for a request to a group.
    pub retry: Retry,
    /// The pause between two scans for transactions to recover.
    pub recover_every: Duration,
    /// Planted bugs.
    pub bugs: Bugs,
}

impl Default for Config {
    /// Port 7000, 2 s for a request to a group, a scan each second.
    fn default() -> Self {
        let backoff = Backoff { first: Duration::from_millis(20), most: Duration::from_millis(200) };
        let retry =
            Retry { reply: Duration::from_millis(300), backoff, patience: Some(Duration::from_secs(2)) };
        Config {
            address: ":7000".into(),
            index: 1,
            metadata: Vec::new(),
            storage: Vec::new(),
            admission: None,
            retry,
            recover_every: Duration::from_secs(1),
            bugs: Bugs::NONE,
        }
    }
}

/// Runs a router until its port is closed.
///
/// # Errors
/// If it cannot listen at its address.
pub fn run(config: Config) -> LocalBoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let mut server = Server::bind(&config.address).await?;
        let coordinator = Rc::new(Coordinator {
            index: config.index,
            groups: Groups::new(&config.metadata, &config.storage, config.retry),
            clock: RefCell::default(),
            holders: RefCell::default(),
            bugs: config.bugs,
        });
        let (tokens, started) = (RefCell::default(), Instant::now());
        let router = Rc::new(Router { config, coordinator, tokens, started });
        let own = router.clone();
        server.on(move |_, request| own.clone().get(request));
        let own = router.clone();
        server.on(move |_, request| own.clone().write(request));
        let own = router.clone();
        server.on(move |_, request| own.clone().transact_write(request));
        let own = router.clone();
        server.on(move |_, request| own.clone().transact_get(request));
        let recover = async {
            if router.config.bugs.has(Bug::NoRecovery) {
                std::future::pending::<()>().await;
            }
            router.coordinator.recover(router.config.recover_every).await;
        };
        select! {
            closed = server.serve() => closed,
            () = recover => Ok(()),
        }
    })
}

struct Router {
    config: Config,
    coordinator: Rc<Coordinator>,
    tokens: RefCell<LocalTokens>,
    started: Instant,
}

impl Router {
    async fn get(self: Rc<Self>, request: GetItem) -> Result<Vec<i64>, Refusal> {
        let GetItem { key, is_consistent } = request;
        self.admit(if is_consistent { 2 } else { 1 }).await?;
        answer(self.coordinator.groups.read(&key, is_consistent).await).map(|item| item.list)
    }

    async fn write(self: Rc<Self>, request: WriteItem) -> Result<Outcome, Refusal> {
        self.admit(2).await?;
        let key = request.write.key.clone();
        let effect = answer(self.coordinator.groups.execute(&key, Command::Write(request)).await)?;
        let Effect::Wrote(outcome) = effect else { return Err(Refusal::Unavailable) };
        if outcome == Outcome::Conflict {
            self.coordinator.note_holder(&key).await;
        }
        Ok(outcome)
    }

    async fn transact_write(self: Rc<Self>, request: TransactWriteItems) -> Result<Outcome, Refusal> {
        let TransactWriteItems { id, writes } = request;
        if !is_valid(&writes) {
            return Ok(Outcome::Invalid);
        }
        self.admit(4 * writes.len() as u64).await?;
        if self.config.bugs.has(Bug::TwoCoordinators) {
            self.coordinator.write(id, writes.clone()).await;
        }
        self.coordinator.write(id, writes).await.ok_or(Refusal::Unavailable)
    }

    async fn transact_get(self: Rc<Self>, request: TransactGetItems) -> Result<Vec<Vec<i64>>, Refusal> {
        self.admit(4 * request.keys.len() as u64).await?;
        self.coordinator.read(&request.keys).await
    }

    /// Takes tokens for a request. If global admission control does not answer, the router gives itself eight times what it
    /// wanted: the partitions have limits of their own.
    async fn admit(&self, tokens: u64) -> Result<(), Refusal> {
        let Some(address) = &self.config.admission else { return Ok(()) };
        let taken = self.tokens.borrow_mut().take(self.started.elapsed(), tokens);
        let wanted = match taken {
            Ok(()) => return Ok(()),
            Err(None) => return Err(Refusal::Throttled),
            Err(Some(wanted)) => wanted,
        };
        let request = Replenish { router: self.config.index, wanted };
        let granted = rpc::call(address, &request, self.config.retry.reply).await.unwrap_or(8 * wanted);
        let is_admitted = self.tokens.borrow_mut().add(self.started.elapsed(), granted, wanted, tokens);
        sometimes!(!is_admitted, "dynamodb: the table is throttled");
        if is_admitted { Ok(()) } else { Err(Refusal::Throttled) }
    }
}
