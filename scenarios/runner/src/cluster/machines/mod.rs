//! Clusters of state machines: protocols without I/O, for which the test supplies the network, the disk and the timers.
//!
//! Each machine runs on a native node (`node.rs`), so it has the faults, checks and reports of any other cluster test.
//! Its messages and records stay in memory, and datagrams and files hold only their numbers (`shelf.rs`).

mod checks;
mod io;
mod journal;
mod node;
mod shelf;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;

use futures::channel::oneshot;

use self::checks::Checks;
pub use self::io::{Input, Io, Request};
use self::node::{Job, Place, Shared};
use super::{Cluster, OpError, Remote, Workload};

/// The most inputs that a machine handles before its outputs are taken. Each seed draws one of these.
const BATCHES: [u32; 4] = [1, 2, 8, 64];

/// Marks a [`Cluster`] of state machines of the type `M`. [`Cluster::machines`] creates one.
pub struct Machines<M, Message, Record, Op, Reply>(Rc<Shared<M, Message, Record, Op, Reply>>);

impl Cluster {
    /// Starts `count` state machines, which do no I/O themselves. They become the first group.
    ///
    /// `start` builds a machine from what it has [saved](Io::saved), at its first start and after every crash. `handle`
    /// gives it one [`Input`]. Both pass their outputs to an [`Io`]. The machines are numbered from 1.
    ///
    /// ```
    /// use stormglass_runner::Stage;
    /// use stormglass_runner::cluster::{Input, Request, Workload};
    ///
    /// // A single machine, which saves each request.
    /// type Io = stormglass_runner::cluster::Io<(), Request>;
    ///
    /// fn start(io: &mut Io) -> u64 {
    ///     let log = io.saved();
    ///     (0..).zip(&log).for_each(|(index, request)| io.apply(index, Some(*request)));
    ///     log.len() as u64
    /// }
    ///
    /// fn handle(length: &mut u64, io: &mut Io, input: Input<()>) {
    ///     if let Input::Request(request) = input {
    ///         io.save(request);
    ///         io.apply(*length, Some(request));
    ///         *length += 1;
    ///     }
    /// }
    ///
    /// async fn no_write_is_lost(stage: Stage) {
    ///     stage.cluster().machines("n", 1, start, handle).run(Workload::kv()).await;
    /// }
    /// ```
    #[track_caller]
    pub fn machines<M, Message, Record, Op, Reply>(
        self,
        name: &str,
        count: u64,
        start: impl Fn(&mut Io<Message, Record, Op, Reply>) -> M + 'static,
        handle: impl Fn(&mut M, &mut Io<Message, Record, Op, Reply>, Input<Message>) + 'static,
    ) -> Cluster<Machines<M, Message, Record, Op, Reply>>
    where
        M: 'static,
        Message: Clone + Debug + 'static,
        Record: Clone + 'static,
        Op: Clone + Debug + 'static,
        Reply: Debug + 'static,
    {
        let shared = Rc::new(Shared {
            start: Box::new(start),
            handle: Box::new(handle),
            flush: RefCell::new(Box::new(|_, _| ())),
            batch: self.stage.setting("machines.batch", BATCHES),
            keeps_order: Cell::new(false),
            checks: Checks::new(&self.stage),
            places: (0..count).map(|_| Place::default()).collect(),
            addresses: RefCell::default(),
            messages: Default::default(),
            records: Default::default(),
            requests: Rc::default(),
        });
        let for_nodes = shared.clone();
        let mut cluster = self.nodes(name, count, move |id| for_nodes.clone().serve(id));
        // Move the new group to the front, since clients talk to the first.
        cluster.groups.rotate_right(1);
        let (world, nodes) = (cluster.stage.world(), &cluster.groups[0].nodes);
        shared.addresses.replace(nodes.iter().map(|node| (*node, world.ip(*node))).collect());
        cluster.with_access(Machines(shared))
    }
}

impl<M, Message, Record, Op, Reply> Cluster<Machines<M, Message, Record, Op, Reply>>
where
    M: 'static,
    Message: Clone + Debug + 'static,
    Record: Clone + 'static,
    Op: Clone + Debug + 'static,
    Reply: Debug + 'static,
{
    /// Sets the function that takes the outputs of a library that collects them. It is called after `start`, and after
    /// each batch of inputs. The seed draws how many of the waiting inputs a batch has at most: the setting `machines.batch`.
    pub fn flush(self, flush: impl Fn(&mut M, &mut Io<Message, Record, Op, Reply>) + 'static) -> Self {
        drop(self.access.0.flush.replace(Box::new(flush)));
        self
    }

    /// Drops each message that arrives twice, or after a later one of its sender, for a protocol that is made for TCP.
    pub fn messages_in_order(self) -> Self {
        self.access.0.keeps_order.set(true);
        self
    }

    /// Checks that a term has at most one leader, and lets faults aim at the leader. `term` returns the term that a
    /// machine leads, if it leads.
    pub fn leader(self, term: impl Fn(&M) -> Option<u64> + 'static) -> Self {
        self.access.0.checks.set_leader(Box::new(term));
        self
    }

    /// Adds an invariant, which is checked after every batch. `check` gets the machines that are up, by their numbers.
    /// Its error says how the `claim` is violated.
    pub fn always(
        self,
        claim: &str,
        check: impl Fn(&BTreeMap<u64, &M>) -> Result<(), String> + 'static,
    ) -> Self {
        self.access.0.checks.add_invariant(claim, Box::new(check));
        self
    }

    /// Prepares the system before the first operation. `step` is tried on one machine after the other, until it succeeds.
    pub fn setup(
        self,
        step: impl Fn(&mut M, &mut Io<Message, Record, Op, Reply>) -> Result<(), OpError> + 'static,
    ) -> Self {
        let step = self.remote(step);
        self.with_setup(step)
    }

    /// Adds work that an operator may start at any time, such as a snapshot. It follows the rules for a remote action.
    pub fn action(
        self,
        name: &str,
        action: impl Fn(&mut M, &mut Io<Message, Record, Op, Reply>) -> Result<(), OpError> + 'static,
    ) -> Self {
        let action = self.remote(action);
        self.with_action(name, action)
    }

    /// Adds a check that `state` comes to return the same for all machines after the final reads.
    pub fn converges<T: PartialEq + Debug + 'static>(self, state: impl Fn(&M) -> T + 'static) -> Self {
        let state = self.remote(move |machine, _| Ok(state(machine)));
        self.with_state(state)
    }

    /// Runs the test. Each operation reaches a machine over the network, as an [`Input::Request`].
    pub async fn run(mut self, workload: Workload<Op, Reply>) {
        let shared = self.access.0.clone();
        self.weather.has_batches = shared.batch > 2;
        self.with_access(Remote).run(workload, async move |server, op| shared.ask(server, op).await).await;
    }

    /// Wraps `function` so that it takes the number of a machine, and runs on its node like an input. Its result comes
    /// back in order with the other outputs.
    fn remote<T: 'static, F>(
        &self,
        function: F,
    ) -> impl AsyncFn(u64) -> Result<T, OpError> + use<T, F, M, Message, Record, Op, Reply>
    where
        F: Fn(&mut M, &mut Io<Message, Record, Op, Reply>) -> Result<T, OpError> + 'static,
    {
        let (shared, function) = (self.access.0.clone(), Rc::new(function));
        async move |server| {
            let (function, (sender, result)) = (function.clone(), oneshot::channel());
            let job: Job<M, _> = Box::new(move |machine, io| {
                let result = function(machine, io);
                Io::then(io, Box::new(move || _ = sender.send(result)));
            });
            shared.places[server as usize - 1].give(job)?;
            result.await.unwrap_or(Err(OpError::Unknown))
        }
    }
}
