use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use noraft::{Action, Log, LogPosition, Message, Node, NodeId, Term};
use stormglass::cluster::{Input, Request, Workload};
use stormglass::sim::rand::below;

type Io = stormglass::cluster::Io<Message, (Term, Option<NodeId>, Log)>;
/// The log of noraft has only the positions of commands, so the machines share the request at each position.
type Commands = Rc<RefCell<BTreeMap<LogPosition, Request>>>;

struct Replica {
    node: Node,
    stored: Log,
    applied: u64,
    commands: Commands,
}

fn start(io: &mut Io, commands: Commands) -> Replica {
    let (id, saved) = (NodeId::new(io.id()), io.saved().pop());
    let mut node = saved.map_or(Node::start(id), |(term, vote, log)| Node::restart(id, term, vote, log));
    let stored = node.log().clone();
    if io.id() == 1 {
        node.create_cluster(&io.ids().map(NodeId::new).collect::<Vec<_>>());
    }
    Replica { node, stored, applied: 0, commands }
}

fn handle(Replica { node, commands, .. }: &mut Replica, io: &mut Io, input: Input<Message>) {
    match input {
        Input::Message(_, message) => node.handle_message(&message).unwrap(),
        Input::Timer(_) => node.handle_election_timeout(),
        Input::Request(request) if !node.role().is_leader() => io.refuse(request),
        Input::Request(request) => _ = commands.borrow_mut().insert(node.propose_command(), request),
    }
}

fn flush(Replica { node, stored, applied, commands }: &mut Replica, io: &mut Io) {
    let timeout = Duration::from_millis(if node.role().is_leader() { 100 } else { 300 + below(300) });
    while let Some(action) = node.actions_mut().next() {
        if let Action::AppendLogEntries(entries) = &action {
            assert!(stored.append_suffix(entries), "the entries do not follow the stored log");
        }
        match action {
            Action::SetElectionTimeout => io.set_timer("election", timeout),
            Action::BroadcastMessage(message) => io.broadcast(message),
            Action::SendMessage(to, message) => io.send(to.get(), message),
            _ => io.save((node.current_term(), node.voted_for(), stored.clone())),
        }
    }
    for index in std::mem::replace(applied, node.commit_index().get()) + 1..=*applied {
        let term = node.log().entries().get_term(index.into()).unwrap();
        io.apply(index, commands.borrow().get(&LogPosition::new(term, index.into())).copied());
    }
}

#[stormglass::story]
async fn clients_see_one_copy(stage: stormglass::Stage) {
    let commands = Commands::default();
    let cluster = stage.cluster().machines("n", 3, move |io| start(io, commands.clone()), handle);
    let term = |Replica { node, .. }: &Replica| node.role().is_leader().then_some(node.current_term().get());
    cluster.flush(flush).leader(term).run(Workload::kv()).await;
}
