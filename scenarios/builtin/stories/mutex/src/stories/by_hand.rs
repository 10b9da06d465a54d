//! A client, and a resource and members that the story plays: it sees each request.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::{Stage, Story};
use stormglass_kit::Clients;
use stormglass_mutex::client::Client;
use stormglass_mutex::message::{
    Acquire, Change, Fenced, FencingToken, Generation, Leave, Read, Write, WriteId,
};
use stormglass_mutex::spec::Probe;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::time::Instant;

/// For how long the client thinks between reading and writing.
const THINK: Duration = Duration::from_millis(30);

pub(super) fn story() -> Story {
    Story::new(
        "mutex/by_hand",
        "A client enters again when it is refused, asks another member when one is silent, and always leaves",
        run,
    )
    // Otherwise a request may be sent again that was answered in time.
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let played = Played { stage: stage.clone(), state: Rc::default() };
    for name in ["member0", "member1", "resource"] {
        let played = played.clone();
        stage.world().node(name, move || played.clone().serve(name));
    }
    let clients = Clients::new(&stage);
    let state = played.state.clone();
    clients.start_named("client", move |handle| async move {
        let members = vec!["member0:7000".to_owned(), "member1:7000".to_owned()];
        let retry = Retry { patience: None, ..Retry::default() };
        let mut client = Client::new(members, "resource:7000".to_owned(), retry, Probe::disabled()).thinking(THINK);
        for number in 0..20 {
            let before = state.borrow().value.clone();
            let (done, expected) = if number % 4 == 3 {
                (client.get("a").await == Ok(before.clone()), before)
            } else {
                let text = format!("{number},");
                let is_done = client.update("a", Change::Append(text.clone())).await.is_ok();
                // A refused write may have been executed earlier, so the client does not try again.
                let is_refused = state.borrow().has_refused_write;
                let after = if is_refused { before } else { Some(before.unwrap_or_default() + &text) };
                (is_done != is_refused, after)
            };
            let found = state.borrow().value.clone();
            handle.stage().claim(done && found == expected, "each operation is done once, or is not certain", || {
                format!("operation {number}: the value is {found:?}; expected: {expected:?}; result as expected: {done}")
            });
            let inside = state.borrow().entry;
            handle.stage().claim(inside.is_none(), "the client leaves", || format!("it is still inside: {inside:?}"));
        }
    });
    stage.clients_finish(Duration::from_secs(600)).await;
}

/// The members and the resource together.
#[derive(Clone)]
struct Played {
    stage: Stage,
    state: Rc<RefCell<State>>,
}

#[derive(Default)]
struct State {
    /// The number of the last entry that has ended.
    last: u64,
    /// The member that did not answer.
    silent: Option<&'static str>,
    /// The entry, from its first request.
    asks: Option<WriteId>,
    entry: Option<(WriteId, FencingToken)>,
    round: u64,
    /// The token because of which the resource has refused the entry.
    refused: Option<FencingToken>,
    has_refused_write: bool,
    read: Option<Instant>,
    value: Option<String>,
}

impl Played {
    async fn serve(self, name: &'static str) {
        let Ok(mut server) = Server::bind("0.0.0.0:7000").await else { return };
        let played = self.clone();
        server.on_maybe(move |_, Acquire(id)| {
            let answer = played.acquire(name, id);
            async move { answer }
        });
        let played = self.clone();
        server.on(move |_, leave: Leave| {
            played.leave(leave);
            async {}
        });
        let played = self.clone();
        server.on(move |_, read: Read| {
            let answer = played.read(&read);
            async move { answer }
        });
        server.on(move |_, write: Write| {
            let answer = self.write(write);
            async move { answer }
        });
        drop(server.serve().await);
    }

    fn below(&self, limit: u64) -> u64 {
        self.stage.world().stream("answers").below(limit)
    }

    /// Admits the client, lets it wait, or does not answer.
    fn acquire(&self, member: &'static str, id: WriteId) -> Option<Option<FencingToken>> {
        let state = &mut *self.state.borrow_mut();
        let is_right = id.number == state.last + 1 && state.asks.is_none_or(|asks| asks == id);
        self.stage.claim(is_right, "each entry has a new number", || format!("{id:?} after {}", state.last));
        let silent = state.silent.take();
        self.stage.claim(silent != Some(member), "the client asks another member", || {
            format!("{member} has not answered, and is asked again")
        });
        state.asks = Some(id);
        match self.below(6) {
            0 => {
                state.silent = Some(member);
                return None;
            }
            1 => return Some(None),
            _ => {}
        }
        state.round += 1;
        let generation = Generation { round: state.round, ..Generation::default() };
        let token = FencingToken { generation, entry: 0 };
        (state.entry, state.refused, state.has_refused_write) = (Some((id, token)), None, false);
        Some(Some(token))
    }

    fn leave(&self, Leave { id, refused }: Leave) {
        let state = &mut *self.state.borrow_mut();
        let is_right =
            state.entry.take().is_some_and(|(entered, _)| entered == id) && refused == state.refused;
        self.stage.claim(is_right, "the client says why it leaves", || {
            format!(
                "{id:?} leaves because of {refused:?}; the resource has refused it because of {:?}",
                state.refused
            )
        });
        (state.last, state.asks) = (id.number, None);
    }

    /// Refuses some requests, because of a token that is newer by two.
    fn check(&self, state: &mut State, token: FencingToken) -> Fenced<()> {
        let is_right = state.entry.is_some_and(|(_, entered)| entered == token) && state.refused.is_none();
        self.stage
            .claim(is_right, "the client is inside", || format!("{token} is not that of {:?}", state.entry));
        if self.below(4) > 0 {
            return Ok(());
        }
        state.round += 2;
        let generation = Generation { round: state.round, ..Generation::default() };
        let newer = FencingToken { generation, entry: 0 };
        state.refused = Some(newer);
        Err(newer)
    }

    fn read(&self, read: &Read) -> Fenced<Option<String>> {
        let state = &mut *self.state.borrow_mut();
        self.check(state, read.token)?;
        state.read = Some(Instant::now());
        Ok(state.value.clone())
    }

    fn write(&self, write: Write) -> Fenced<()> {
        let state = &mut *self.state.borrow_mut();
        let thought = state.read.map(|read| read.elapsed()).unwrap_or_default();
        self.stage
            .claim(thought >= THINK, "the client thinks before it writes", || format!("for {thought:?}"));
        let checked = self.check(state, write.token);
        state.has_refused_write = checked.is_err();
        checked?;
        state.value = Some(write.value);
        Ok(())
    }
}
