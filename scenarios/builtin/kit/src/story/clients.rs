//! The clients of a run, and the operation that each of them is waiting for.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_harness::internal::span;
use stormglass_harness::{Stage, Weather};
use stormglass_sim::{NodeId, World};

/// What a client `C` does: an async function, an async closure, or a closure that returns a future.
// The compiler infers the argument of an async closure from `AsyncFnOnce`, and that of another one from `FnOnce`.
pub trait Work<C>: FnOnce(C) -> <Self as Work<C>>::Future + AsyncFnOnce(C) + 'static {
    /// The future that it returns.
    type Future: Future<Output = ()> + 'static;
}

impl<C, F, T> Work<C> for F
where
    F: FnOnce(C) -> T + AsyncFnOnce(C) + 'static,
    T: Future<Output = ()> + 'static,
{
    type Future = T;
}

/// Boxed work: the code that starts it is compiled once, not for each story.
type BoxedWork = Box<dyn FnOnce(ClientHandle) -> LocalBoxFuture<'static, ()>>;

/// The clients of one run, each on its own node. Clones are the same clients.
///
/// If a client does not finish in time, the failure names the operation that it is waiting for.
#[derive(Clone)]
pub struct Clients {
    stage: Stage,
    nodes: Rc<RefCell<Vec<NodeId>>>,
    /// The number of the next client. A client that a reduced run leaves out has a number, too, so that the
    /// names of the others do not change.
    next: Rc<Cell<usize>>,
    operations: Operations,
}

/// The operation in progress of each client, by the client's name, with its start.
type Operations = Rc<RefCell<BTreeMap<String, (Duration, String)>>>;

impl Clients {
    /// Creates an empty set of clients.
    pub fn new(stage: &Stage) -> Clients {
        let (operations, world) = (Operations::default(), stage.world());
        let current = operations.clone();
        stage.describe_wait(move |client| {
            let current = current.borrow();
            let (start, operation) = current.get(client)?;
            let waited = span(world.now().saturating_sub(*start));
            Some(format!("{client} has waited {waited} for its {operation}"))
        });
        Clients { stage: stage.clone(), nodes: Rc::default(), next: Rc::default(), operations }
    }

    /// Starts the next client, named `c0`, `c1`, …, which runs `work` once. A reduced run may leave it out.
    pub fn start(&self, work: impl Work<ClientHandle>) {
        self.start_next(Box::new(|client| Box::pin(work(client))));
    }

    fn start_next(&self, work: BoxedWork) {
        let number = self.next.replace(self.next.get() + 1);
        if self.stage.step_enabled("clients") {
            self.start_boxed(&format!("c{number}"), work);
        }
    }

    /// Starts a client that no reduced run leaves out, such as an administrator.
    pub fn start_named(&self, name: &str, work: impl Work<ClientHandle>) -> NodeId {
        self.start_boxed(name, Box::new(|client| Box::pin(work(client))))
    }

    fn start_boxed(&self, name: &str, work: BoxedWork) -> NodeId {
        let client = ClientHandle {
            name: name.into(),
            stage: self.stage.clone(),
            operations: self.operations.clone(),
            values: Rc::default(),
        };
        // `work` is called on the client's node: a clerk that it makes there belongs to the node.
        let node = self.stage.client(name, async move { work(client).await });
        self.nodes.borrow_mut().push(node);
        node
    }

    /// Runs a storm on these servers and the clients, and then the calm, in which every client must finish.
    pub async fn storm(&self, weather: Weather, servers: &[NodeId], finish_within: Duration) {
        self.stage.storm(weather, servers, &self.nodes()).await;
        self.stage.clients_finish(finish_within).await;
    }

    /// Returns the nodes of all clients that were started, in that order.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.nodes.borrow().clone()
    }
}

/// Draws for how long a client waits for an operation. One in four gives up early, and must then leave open whether the
/// operation takes place.
pub fn some_patience(stage: &Stage) -> Option<Duration> {
    let draw = stage.world().stream("patience");
    (draw.below(4) == 3).then(|| Duration::from_millis(100 + draw.below(900)))
}

/// One client of [`Clients`]. Clones are the same client.
#[derive(Clone)]
pub struct ClientHandle {
    name: Rc<str>,
    stage: Stage,
    operations: Operations,
    values: Rc<Cell<u64>>,
}

impl ClientHandle {
    /// Returns the client's name, which is that of its node.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the stage of the run.
    pub fn stage(&self) -> &Stage {
        &self.stage
    }

    /// Returns the world of the run.
    pub fn world(&self) -> World {
        self.stage.world()
    }

    /// Returns those of `steps` that take place: all, except in a reduced run.
    pub fn steps<I: IntoIterator>(&self, steps: I) -> impl Iterator<Item = I::Item> + use<I> {
        self.stage.each(&self.name, steps)
    }

    /// Returns whether the client's next step takes place: always, except in a reduced run.
    pub fn step_enabled(&self) -> bool {
        self.stage.step_enabled(&self.name)
    }

    /// Runs an operation. Until it ends, it is what this client is said to be waiting for.
    pub async fn perform<T>(&self, description: impl Into<String>, operation: impl Future<Output = T>) -> T {
        self.begin(description.into());
        let result = operation.await;
        self.operations.borrow_mut().remove(&*self.name);
        result
    }

    fn begin(&self, description: String) {
        let started = (self.world().now(), description);
        self.operations.borrow_mut().insert(self.name.to_string(), started);
    }

    /// Returns 1, 2, 3, …: with the client's name it makes a value that no other put writes.
    pub fn next_number(&self) -> u64 {
        self.values.set(self.values.get() + 1);
        self.values.get()
    }

    /// Returns a second client on the same node, for operations that run at the same time. Its name has a `'`
    /// more.
    pub fn second(&self) -> ClientHandle {
        ClientHandle { name: format!("{}'", self.name).into(), values: Rc::default(), ..self.clone() }
    }
}
