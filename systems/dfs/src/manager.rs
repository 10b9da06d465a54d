//! The manager of shared memory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use stormglass_base::requests;
use stormglass_base::server_error::ServerError;
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::sync::{Mutex, Notify};
use stormglass_sim::task::spawn;

use crate::bugs::{Bug, Bugs};
use crate::message::{Access, Cells, Confirm, Fault, Grant, Restrict};
use crate::protocol::pages::Page;

requests! {
    Fault -> Grant;
    Confirm -> ();
}

/// The configuration of the manager.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The addresses of the nodes, by their numbers.
    pub nodes: Vec<String>,
    /// Planted bugs.
    pub bugs: Bugs,
}

/// Runs the manager until its port fails. What it knows is in its memory: neither the manager nor a node may fail.
///
/// # Errors
/// If the port fails.
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let mut server =
            Server::bind(&address).await.map_err(|error| ServerError::port(&address, Err(error)))?;
        let running = Rc::new(Running { config, pages: RefCell::default() });
        let this = running.clone();
        server.on_maybe(move |_, fault| this.clone().grant(fault));
        server.on(move |_, Confirm { page, grant }| {
            let managed = running.page(page);
            managed.page.borrow_mut().confirm(grant);
            managed.confirmed.notify_waiters();
            async {}
        });
        Err(ServerError::port(&address, server.serve().await))
    })
}

struct Running {
    config: Config,
    pages: RefCell<BTreeMap<u64, Rc<Managed>>>,
}

struct Managed {
    page: RefCell<Page>,
    /// Requests for a page are handled one by one.
    turn: Mutex<()>,
    confirmed: Notify,
}

impl Running {
    fn page(&self, page: u64) -> Rc<Managed> {
        let new = || Managed {
            page: RefCell::new(Page::new(self.config.bugs)),
            turn: Mutex::new(()),
            confirmed: Notify::new(),
        };
        self.pages.borrow_mut().entry(page).or_insert_with(|| Rc::new(new())).clone()
    }

    async fn grant(self: Rc<Self>, fault: Fault) -> Option<Grant> {
        let managed = self.page(fault.page);
        if let Some(repeated) = managed.page.borrow().repeated(&fault) {
            return repeated;
        }
        let _turn = managed.turn.lock().await;
        loop {
            let confirmed = managed.confirmed.notified();
            let repeated = managed.page.borrow().repeated(&fault);
            if let Some(repeated) = repeated {
                return repeated;
            }
            if managed.page.borrow().is_free() {
                break;
            }
            confirmed.await;
        }
        let restrictions = managed.page.borrow().restrictions(&fault, fault.page);
        let restricted = restrictions.into_iter().map(async |(node, request)| {
            let written = self.restrict(node, &request, fault.access).await;
            managed.page.borrow_mut().restrict(node, request.access, written);
        });
        join_all(restricted).await;
        Some(managed.page.borrow_mut().grant(&fault))
    }

    /// Tells a node that it may do less, until it answers.
    async fn restrict(&self, node: u64, request: &Restrict, access: Access) -> Option<Cells> {
        let address = self.config.nodes.get(node as usize)?.clone();
        if self.config.bugs.has(Bug::WritesEarly) && access == Access::Write {
            let request = request.clone();
            drop(spawn(async move { rpc::call(address, &request, Duration::from_secs(1)).await }));
            return None;
        }
        loop {
            if let Ok(written) = rpc::call(&*address, request, Duration::from_millis(200)).await {
                return written;
            }
        }
    }
}
