//! The nodes of the servers under test, and the server that runs on each.

use std::cell::RefCell;
use std::future::pending;
use std::io;
use std::ops::Deref;
use std::rc::{Rc, Weak};

use futures::future::LocalBoxFuture;
use stormglass_harness::Stage;
use stormglass_harness::internal::Servers;
use stormglass_sim::NodeId;

use crate::{Observer, Setup};

/// A server that is starting.
pub(crate) type Starting<S> = LocalBoxFuture<'static, io::Result<Rc<S>>>;

/// The nodes `s1`, `s2`, …, by their index.
pub(crate) struct Nodes<S: ?Sized> {
    servers: Servers,
    /// The node's main task owns the server, so a crash drops it.
    running: Rc<[RefCell<Option<Weak<S>>>]>,
    setup: Setup,
}

impl<S: ?Sized> Deref for Nodes<S> {
    type Target = Servers;

    fn deref(&self) -> &Servers {
        &self.servers
    }
}

impl<S: ?Sized + 'static> Nodes<S> {
    /// Adds `count` nodes. Each calls `start` whenever it starts.
    pub(crate) fn new(
        stage: &Stage,
        count: usize,
        observer: Rc<dyn Observer>,
        start: impl Fn(Setup) -> Starting<S> + Clone + 'static,
    ) -> Self {
        let servers = (1..=count).map(|id| format!("s{id}:7000")).collect();
        let bug = stage.bug().map(str::to_owned);
        let setup = Setup { servers, me: 0, listen: "0.0.0.0:7000", bug, reply_timeout: None, observer };
        let running: Rc<[RefCell<Option<Weak<S>>>]> = (0..count).map(|_| RefCell::new(None)).collect();
        let node = |me: usize| {
            let (stage, start, running) = (stage.clone(), start.clone(), running.clone());
            let setup = Setup { me, ..setup.clone() };
            stage.world().node(&format!("s{}", me + 1), move || {
                let (stage, start, running, setup) =
                    (stage.clone(), start.clone(), running.clone(), setup.clone());
                async move {
                    running[me].replace(None);
                    match start(setup).await {
                        Ok(server) => {
                            running[me].replace(Some(Rc::downgrade(&server)));
                            pending::<()>().await;
                        }
                        Err(error) => stage.fail("a server starts", format!("s{}: {error}", me + 1)),
                    }
                }
            })
        };
        let servers = Servers::new(stage.world(), (0..count).map(node).collect());
        Nodes { servers, running, setup }
    }

    /// Returns the server with this index, if it is up and has finished starting.
    pub(crate) fn server(&self, at: usize) -> Option<Rc<S>> {
        self.running[at].borrow().as_ref()?.upgrade()
    }

    pub(crate) fn node(&self, at: usize) -> NodeId {
        self.nodes()[at]
    }

    pub(crate) fn observer(&self) -> &dyn Observer {
        &*self.setup.observer
    }

    /// Returns the setup of the clerk with this number.
    pub(crate) fn setup(&self, me: usize) -> Setup {
        Setup { me, ..self.setup.clone() }
    }
}
