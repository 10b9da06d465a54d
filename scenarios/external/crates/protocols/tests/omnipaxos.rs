use std::{cell::Cell, cell::RefCell, rc::Rc, time::Duration};

use omnipaxos::{ballot_leader_election::Ballot, messages::Message, storage::*, util::LogEntry, *};
use omnipaxos_storage::memory_storage::MemoryStorage;
use stormglass::cluster::{Input, Request, Workload};

type Io = stormglass::cluster::Io<Message<Command>, MemoryStorage<Command>>;
/// The library, its storage, and the length of the log that is applied.
type Replica = (OmniPaxos<Command, Shared>, Shared, usize);

#[derive(Clone, Debug, macros::Entry, serde::Serialize, serde::Deserialize)]
struct Command(Request);

/// omnipaxos owns its storage, so this passes each call on to one that `flush` can save, and notes whether it has changed.
#[derive(Clone)]
struct Shared(Rc<RefCell<MemoryStorage<Command>>>, Rc<Cell<bool>>);

macro_rules! pass_on {
    ($self:ty, $writes:expr; $($name:ident($($value:ident: $kind:ty),*) -> $result:ty;)*) => {$(
        fn $name(self: $self, $($value: $kind),*) -> StorageResult<$result> {
            self.1.update(|has_changed| has_changed || $writes);
            self.0.borrow_mut().$name($($value),*)
        }
    )*};
}

impl Storage<Command> for Shared {
    pass_on! { &mut Self, true; write_atomically(all: Vec<StorageOp<Command>>) -> (); trim(to: usize) -> ();
    append_entry(new: Command) -> (); append_entries(new: Vec<Command>) -> (); set_promise(new: Ballot) -> ();
    append_on_prefix(at: usize, new: Vec<Command>) -> (); set_accepted_round(new: Ballot) -> ();
    set_decided_idx(new: usize) -> (); set_stopsign(new: Option<StopSign>) -> ();
    set_compacted_idx(new: usize) -> (); set_snapshot(new: Option<NoSnapshot>) -> (); }
    pass_on! { &Self, false; get_entries(from: usize, to: usize) -> Vec<Command>; get_log_len() -> usize;
    get_suffix(from: usize) -> Vec<Command>; get_promise() -> Option<Ballot>; get_decided_idx() -> usize;
    get_accepted_round() -> Option<Ballot>; get_stopsign() -> Option<StopSign>;
    get_compacted_idx() -> usize; get_snapshot() -> Option<NoSnapshot>; }
}

fn start(io: &mut Io) -> Replica {
    let storage = Shared(Rc::new(RefCell::new(io.saved().pop().unwrap_or_default())), Rc::default());
    let cluster = ClusterConfig { configuration_id: 1, nodes: io.ids().collect(), flexible_quorum: None };
    let server = ServerConfig { resend_message_tick_timeout: 2, buffer_size: 16, ..Default::default() };
    io.set_interval("tick", Duration::from_millis(200));
    (cluster.build_for_server(ServerConfig { pid: io.id(), ..server }, storage.clone()).unwrap(), storage, 0)
}

fn handle((paxos, ..): &mut Replica, _: &mut Io, input: Input<Message<Command>>) {
    match input {
        Input::Message(_, message) => paxos.handle_incoming(message),
        Input::Timer(_) => paxos.tick(),
        Input::Request(request) => paxos.append(Command(request)).unwrap(),
    }
}

fn flush((paxos, Shared(storage, has_changed), applied): &mut Replica, io: &mut Io) {
    has_changed.take().then(|| io.save(storage.borrow().clone()));
    let mut messages = Vec::new();
    paxos.take_outgoing_messages(&mut messages);
    messages.into_iter().for_each(|message| io.send(message.get_receiver(), message));
    while let Some(LogEntry::Decided(Command(request))) = paxos.read(*applied) {
        io.apply(*applied as u64, Some(request));
        *applied += 1;
    }
}

#[stormglass::story]
async fn clients_see_one_copy(stage: stormglass::Stage) {
    let cluster = stage.cluster().machines("n", 3, start, handle).flush(flush);
    cluster.messages_in_order().run(Workload::kv()).await;
}
