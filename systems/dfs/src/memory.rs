//! A node with shared memory: it reads and writes cells as if they were its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use stormglass_base::fnv::fnv64;
use stormglass_base::objects::{Change, Update};
use stormglass_base::requests;
use stormglass_base::retry::{self, Retry};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::rand::random_u64;
use stormglass_sim::sync::Mutex;
use stormglass_sim::task::spawn;

use crate::bugs::Bugs;
use crate::message::{Access, Cells, Confirm, Fault, Restrict, WriteId};
use crate::protocol::pages::Copy;
use crate::spec::{Observation, Op, Probe};

requests! { Restrict -> Option<Cells>; }

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// The address of the manager.
    pub manager: String,
    /// The number of this node.
    pub node: u64,
    /// The number of pages, over which the cells are spread.
    pub pages: u64,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// The memory of a node, which has one operation at a time. When it is dropped, the node goes on to answer the manager: others may
/// need what it has written.
pub struct Memory {
    config: Config,
    copies: Rc<RefCell<BTreeMap<u64, Copy>>>,
    /// The number of faults. It is locked while one is handled.
    faults: Arc<Mutex<u64>>,
    last: WriteId,
}

impl Memory {
    /// Creates the memory of a node, and answers the manager from now on.
    ///
    /// # Errors
    /// If its port cannot be opened.
    pub async fn new(config: Config) -> io::Result<Memory> {
        let mut server = Server::bind(&config.address).await?;
        let copies = Rc::new(RefCell::new(BTreeMap::<u64, Copy>::new()));
        let (pages, Config { node, bugs, probe, .. }) = (copies.clone(), config.clone());
        server.on(move |_, request: Restrict| {
            let mut pages = pages.borrow_mut();
            let copy = pages.entry(request.page).or_default();
            let written = copy.restrict(&request, bugs);
            probe.observe(|| Observation::Holds { node, page: request.page, access: copy.access });
            async { written }
        });
        drop(spawn(async move { drop(server.serve().await) }));
        Ok(Memory {
            config,
            copies,
            faults: Arc::default(),
            last: WriteId { session: random_u64(), number: 0 },
        })
    }

    /// Reads a cell; `None` if it was never written.
    pub async fn read(&mut self, cell: &str) -> Option<String> {
        let ticket = self.config.probe.call(self.last.session, || Op::Get(cell.to_owned()));
        let name = cell.to_owned();
        let found = self.access(cell, Access::Read, move |cells| cells.get(&name).cloned()).await;
        self.config.probe.ret(ticket, || found.clone());
        found
    }

    /// Writes a cell. If the future is dropped, it may still be written.
    pub async fn write(&mut self, cell: &str, value: &str) {
        self.last.number += 1;
        let (id, change) = (self.last, Change::Put(value.to_owned()));
        let ticket =
            self.config.probe.call(id.session, || Op::Update(Update { id, key: cell.to_owned(), change }));
        let (name, value) = (cell.to_owned(), value.to_owned());
        self.access(cell, Access::Write, |cells| drop(cells.insert(name, value))).await;
        self.config.probe.ret(ticket, || None);
    }

    /// Gets access to the page of a cell, and uses it at once, before the manager can take it away.
    async fn access<T: 'static>(
        &self,
        cell: &str,
        access: Access,
        act: impl FnOnce(&mut Cells) -> T + 'static,
    ) -> T {
        let Config { node, pages, manager, probe, .. } = self.config.clone();
        let (page, copies) = (fnv64(cell.as_bytes()) % pages, self.copies.clone());
        let mut faults = self.faults.clone().lock_owned().await;
        if let Some(copy) = copies.borrow_mut().get_mut(&page).filter(|copy| copy.access >= access) {
            return act(&mut copy.cells);
        }
        // A fault goes on if the caller is dropped: the manager waits until its grant is confirmed.
        let fault = spawn(async move {
            *faults += 1;
            let request = Fault { node, number: *faults, page, access };
            let granted = retry::call(&manager, request, Retry::default(), |_| {}).await.ok()?;
            let confirm = Confirm { page, grant: granted.grant };
            let result = {
                let mut copies = copies.borrow_mut();
                let copy = copies.entry(page).or_default();
                let is_new = copy.receive(access, granted);
                probe.observe(|| Observation::Holds { node, page, access: copy.access });
                is_new.then(|| act(&mut copy.cells))
            };
            _ = retry::call(&manager, confirm, Retry::default(), |_| {}).await;
            result
        });
        fault.await.ok().flatten().expect("the calls have no time limit, and the manager numbers its grants")
    }
}
