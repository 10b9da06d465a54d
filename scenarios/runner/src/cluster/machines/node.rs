//! The native node of a state machine: it waits for inputs, hands over a batch of them, and performs the outputs.
//!
//! It exits at any error of its disk, as a careful server does, and the simulated operator then restarts it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::{UdpSocket, rpc};
use stormglass_sim::time::{Instant, Sleep, sleep};
use stormglass_sim::{NodeId, rand, trace};

use super::checks::Checks;
use super::io::{Asked, Input, Io, Output, Request};
use super::journal::Journal;
use super::shelf::{Shelf, Ticket, number_in, ticket};
use crate::cluster::OpError;

const PEER_PORT: u16 = 7000;
const CLIENT_PORT: u16 = 8000;

/// The timeout of a request. The cluster test has its own, which cancels the request long before.
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// Work that the test does with a machine between its inputs, such as an action.
pub(super) type Job<M, Io> = Box<dyn FnOnce(&mut M, &mut Io)>;
type Start<M, Io> = Box<dyn Fn(&mut Io) -> M>;
type Handle<M, Io, Message> = Box<dyn Fn(&mut M, &mut Io, Input<Message>)>;
type Flush<M, Io> = Box<dyn Fn(&mut M, &mut Io)>;

/// A request on the network.
#[derive(Serialize, Deserialize)]
struct Ask(Ticket);

impl rpc::Request for Ask {
    type Reply = ();
    const NAME: &'static str = "request";
}

/// Where the test finds a machine while it is up.
pub(super) struct Place<M, Io> {
    machine: RefCell<Option<M>>,
    jobs: RefCell<Option<mpsc::UnboundedSender<Job<M, Io>>>>,
    /// The number of the latest message from each machine. It outlives a crash, as no connection delivers older ones after it.
    latest: RefCell<BTreeMap<u64, usize>>,
}

impl<M, Io> Default for Place<M, Io> {
    fn default() -> Self {
        Place { machine: RefCell::default(), jobs: RefCell::default(), latest: RefCell::default() }
    }
}

impl<M, Io> Place<M, Io> {
    pub(super) fn give(&self, job: Job<M, Io>) -> Result<(), OpError> {
        self.jobs.borrow().as_ref().and_then(|jobs| jobs.unbounded_send(job).ok()).ok_or(OpError::Refused)
    }

    fn with<R>(&self, act: impl FnOnce(&mut M) -> R) -> R {
        act(self.machine.borrow_mut().as_mut().expect("a machine is in its place while its node runs"))
    }
}

/// Takes a machine out of its place when its node ends.
struct Leave<'a, M>(&'a RefCell<Option<M>>);

impl<M> Drop for Leave<'_, M> {
    fn drop(&mut self) {
        self.0.take();
    }
}

/// What the machines of a cluster share with each other and with the test.
pub(super) struct Shared<M, Message, Record, Op, Reply> {
    pub(super) start: Start<M, Io<Message, Record, Op, Reply>>,
    pub(super) handle: Handle<M, Io<Message, Record, Op, Reply>, Message>,
    pub(super) flush: RefCell<Flush<M, Io<Message, Record, Op, Reply>>>,
    /// The most inputs of a batch.
    pub(super) batch: u32,
    pub(super) keeps_order: Cell<bool>,
    pub(super) checks: Checks<M>,
    pub(super) places: Vec<Place<M, Io<Message, Record, Op, Reply>>>,
    pub(super) addresses: RefCell<Vec<(NodeId, IpAddr)>>,
    /// All messages sent so far, each with its sender's number. A datagram holds only an index into this list.
    pub(super) messages: Shelf<(u64, Message)>,
    pub(super) records: Shelf<Record>,
    pub(super) requests: Rc<Shelf<Asked<Op, Reply>>>,
}

impl<M, Message, Record, Op, Reply> Shared<M, Message, Record, Op, Reply>
where
    Message: Clone + Debug,
    Record: Clone,
    Op: Clone + Debug,
    Reply: Debug,
{
    fn address(&self, id: u64, port: u16) -> SocketAddr {
        SocketAddr::new(self.addresses.borrow()[id as usize - 1].1, port)
    }

    /// Sends an operation to a machine. This runs on the node of a client.
    pub(super) async fn ask(&self, server: u64, op: Op) -> Result<Reply, OpError> {
        let number = self.requests.put(Asked { op, has_arrived: false, answer: None });
        self.requests.with(number, |asked| {
            trace::next_message(&format_args!("{:?} as {:?}", asked.op, Request(number)));
        });
        match rpc::call(self.address(server, CLIENT_PORT), &Ask(ticket(number)), NO_TIMEOUT).await {
            Ok(()) => {
                self.requests.with(number, |asked| asked.answer.take()).unwrap_or(Err(OpError::Unknown))
            }
            Err(error) if error.is_refused() => Err(OpError::Refused),
            Err(error) => Err(error.into()),
        }
    }

    /// Runs one start of the machine with this number.
    pub(super) async fn serve(self: Rc<Self>, id: u64) -> io::Result<()> {
        let (journal, numbers) = Journal::open().await?;
        let saved = numbers.into_iter().map(|number| self.records.with(number, |record| record.clone()));
        let (place, (sender, jobs)) = (&self.places[id as usize - 1], mpsc::unbounded());
        let mut node = MachineNode {
            shared: &self,
            place,
            io: Io::new(id, self.places.len() as u64, saved.collect(), self.requests.clone()),
            journal,
            peers: UdpSocket::bind(SocketAddr::from((Ipv4Addr::UNSPECIFIED, PEER_PORT))).await?,
            clients: rpc::listen(SocketAddr::from((Ipv4Addr::UNSPECIFIED, CLIENT_PORT))).await?,
            jobs,
            alarm: sleep(Duration::ZERO),
            calls: BTreeMap::new(),
        };
        let _leave = Leave(&place.machine);
        place.machine.replace(Some((self.start)(&mut node.io)));
        place.jobs.replace(Some(sender));
        loop {
            node.flush().await?;
            poll_fn(|cx| node.poll_batch(cx)).await?;
        }
    }
}

struct MachineNode<'a, M, Message, Record, Op, Reply> {
    shared: &'a Shared<M, Message, Record, Op, Reply>,
    place: &'a Place<M, Io<Message, Record, Op, Reply>>,
    io: Io<Message, Record, Op, Reply>,
    journal: Journal,
    peers: UdpSocket,
    clients: rpc::Listener<Ask>,
    jobs: mpsc::UnboundedReceiver<Job<M, Io<Message, Record, Op, Reply>>>,
    /// Ends when the earliest timer expires.
    alarm: Sleep,
    /// The requests whose clients may still wait.
    calls: BTreeMap<Request, rpc::Call<Ask>>,
}

impl<M, Message, Record, Op, Reply> MachineNode<'_, M, Message, Record, Op, Reply>
where
    Message: Clone + Debug,
    Record: Clone,
    Op: Clone + Debug,
    Reply: Debug,
{
    /// Hands over the inputs that are waiting, up to the size of a batch. They pile up during a sync or a pause.
    fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Poll::Ready(Some(job)) = self.jobs.poll_next_unpin(cx) {
            self.place.with(|machine| job(machine, &mut self.io));
            return Poll::Ready(Ok(()));
        }
        let mut handled = 0;
        while handled < self.shared.batch
            && let Poll::Ready(input) = self.poll_input(cx)?
        {
            self.place.with(|machine| (self.shared.handle)(machine, &mut self.io, input));
            handled += 1;
        }
        if handled > 0 { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    /// Takes one input. The seed decides which kind comes first, as in a `select!`.
    fn poll_input(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Input<Message>>> {
        let sources = [Self::poll_message, Self::poll_request, Self::poll_timer];
        let first = rand::first_branch(sources.len() as u32) as usize;
        for source in sources[first..].iter().chain(&sources[..first]) {
            if let Poll::Ready(input) = source(self, cx) {
                return Poll::Ready(input);
            }
        }
        Poll::Pending
    }

    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Input<Message>>> {
        let mut bytes = Ticket::default();
        loop {
            ready!(pin!(self.peers.recv_from(&mut bytes)).poll(cx))?;
            let Some(number) = number_in(&bytes) else { continue };
            let (from, message) = self.shared.messages.with(number, |sent| sent.clone());
            if self.shared.keeps_order.get() && self.place.latest.borrow().get(&from) >= Some(&number) {
                continue;
            }
            self.place.latest.borrow_mut().insert(from, number);
            return Poll::Ready(Ok(Input::Message(from, message)));
        }
    }

    fn poll_request(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Input<Message>>> {
        loop {
            let call = ready!(pin!(self.clients.next()).poll(cx))?;
            let Some(number) = number_in(&call.request().0) else { continue };
            if !self.shared.requests.with(number, |asked| std::mem::replace(&mut asked.has_arrived, true)) {
                self.calls.insert(Request(number), call);
                return Poll::Ready(Ok(Input::Request(Request(number))));
            }
        }
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Input<Message>>> {
        let Some((&name, timer)) = self.io.timers.iter_mut().min_by_key(|(_, timer)| timer.at) else {
            return Poll::Pending;
        };
        if self.alarm.deadline() != timer.at {
            self.alarm.reset(timer.at);
        }
        ready!(Pin::new(&mut self.alarm).poll(cx));
        match timer.period {
            Some(period) => timer.at = Instant::now() + period,
            None => self.io.cancel_timer(name),
        }
        Poll::Ready(Ok(Input::Timer(name)))
    }

    /// Takes the machine's outputs and performs them. Its leadership counts only then, when its term is durable.
    async fn flush(&mut self) -> io::Result<()> {
        let (shared, id) = (self.shared, self.io.id());
        let node = shared.addresses.borrow()[id as usize - 1].0;
        self.place.with(|machine| shared.flush.borrow()(machine, &mut self.io));
        if shared.checks.has_invariants() {
            let all: Vec<_> = shared.places.iter().map(|place| place.machine.borrow()).collect();
            let up = (1..).zip(&all).filter_map(|(id, machine)| Some((id, machine.as_ref()?)));
            shared.checks.check_invariants(&up.collect());
        }
        for output in std::mem::take(&mut self.io.outputs) {
            if self.journal.owes_sync && !matches!(output, Output::Write(_) | Output::Sync) {
                self.journal.sync().await?;
            }
            match output {
                Output::Write(record) => self.journal.append(shared.records.put(record)).await?,
                Output::Sync => self.journal.owes_sync = true,
                Output::Send(to, message) => {
                    trace::next_message(&message);
                    let ticket = ticket(shared.messages.put((id, message)));
                    self.peers.send_to(&ticket, shared.address(to, PEER_PORT)).await?;
                }
                Output::Answer(request, answer) => self.answer(request, answer),
                Output::Commit(index, entry) => shared.checks.check_commit(node, index, entry),
                Output::Then(act) => act(),
            }
        }
        if self.journal.owes_sync {
            self.journal.sync().await?;
        }
        self.place.with(|machine| shared.checks.check_leader(node, machine));
        Ok(())
    }

    fn answer(&mut self, request: Request, answer: Result<Reply, OpError>) {
        if let Some(call) = self.calls.remove(&request) {
            trace::next_message(match &answer {
                Ok(reply) => reply,
                Err(refusal) => refusal,
            });
            self.shared.requests.with(request.0, |asked| asked.answer = Some(answer));
            call.reply(&());
        }
    }
}
