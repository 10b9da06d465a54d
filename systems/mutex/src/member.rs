//! The process of a member.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use stormglass_base::channels::{self, Channels, Event};
use stormglass_base::requests;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{Instant, sleep_until, timeout};

use crate::bugs::Bugs;
use crate::message::{Acquire, FencingToken, Leave, Message, WriteId};
use crate::protocol::{self, Algorithm, Member};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Acquire -> Option<FencingToken>;
    Leave -> ();
}

/// The time after which a client is told that it must still wait.
const WAIT: Duration = Duration::from_millis(500);

/// The configuration of a member.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the members.
    pub member: u32,
    /// The addresses of all members, in the same order at each.
    pub members: Vec<String>,
    /// The algorithm, the same at each.
    pub algorithm: Algorithm,
    /// The longest time for which a client may be in the critical section. After it another one enters.
    pub lease: Duration,
    /// Whether the channels between members are as the papers assume them. Otherwise messages arrive as the network delivers them.
    pub has_reliable_channels: bool,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, a token ring without other members, a lease of half a second.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            member: 0,
            members: Vec::new(),
            algorithm: Algorithm::RingBully,
            lease: Duration::from_millis(500),
            has_reliable_channels: true,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a member until its port fails. It never returns `Ok`.
///
/// # Errors
/// [`ServerError::Port`].
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let bound = Server::bind(&address).await;
        let mut server = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        let Config { member, algorithm, lease, bugs, .. } = config;
        // Only where members may fail is a message ever given up.
        let patience = algorithm.tolerates_failures().then_some(Duration::from_millis(300));
        let backoff = Backoff { first: Duration::from_millis(10), most: Duration::from_secs(1) };
        let (channels, mut events) = Channels::open(
            channels::Config {
                process: member,
                processes: config.members.clone(),
                retry: Retry { reply: Duration::from_millis(100), backoff, patience },
                is_reliable: config.has_reliable_channels,
            },
            &mut server,
        );
        let members = config.members.len().max(1) as u32;
        let state = protocol::Config { member, members, process: random_u64(), lease, bugs };
        let state = RefCell::new(Member::new(algorithm, state));
        let running =
            Rc::new(Running { config, state, channels, changed: Notify::new(), start: Instant::now() });
        running.config.probe.observe(|| Observation::Started { member });
        running.change(|_| ());
        let clients = running.clone();
        server.on(move |_, Acquire(id)| {
            let clients = clients.clone();
            async move { clients.acquire(id).await }
        });
        let clients = running.clone();
        server.on(move |_, leave: Leave| {
            clients.change(|state| state.leave(leave));
            async {}
        });
        let receive = async {
            while let Some(event) = events.recv().await {
                running.change(|state| match event {
                    Event::Received { from, message } => state.receive(from, message),
                    Event::Undelivered { to, message } => state.undelivered(to, message),
                });
            }
        };
        select! {
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            () = receive => Err(ServerError::port(&address, Ok(()))),
            never = running.advance() => match never {},
        }
    })
}

struct Running {
    config: Config,
    state: RefCell<Member>,
    channels: Rc<Channels<Message>>,
    /// Wakes the tasks that wait for a change of the state.
    changed: Notify,
    start: Instant,
}

impl Running {
    /// Changes the state, reports who is in the critical section, and sends the messages.
    fn change(&self, act: impl FnOnce(&mut Member)) {
        let (before, after, messages) = {
            let mut state = self.state.borrow_mut();
            let before = state.turn();
            state.advance(self.start.elapsed());
            act(&mut state);
            (before, state.turn(), state.take_messages())
        };
        let Config { member, algorithm, probe, .. } = &self.config;
        if before != after {
            before.inspect(|_| probe.observe(|| Observation::Left { member: *member }));
            after.inspect(|turn| {
                let (token, is_ring) = (turn.token, algorithm.tolerates_failures());
                probe.observe(|| Observation::Entered { member: *member, token, is_ring });
            });
        }
        let coordinator = self.state.borrow().coordinator();
        probe.observe(|| Observation::Follows { member: *member, coordinator });
        messages.into_iter().for_each(|(to, message)| self.channels.send(to, message));
        self.changed.notify_waiters();
    }

    /// Does what is due at a certain time.
    async fn advance(&self) -> Infallible {
        loop {
            let changed = self.changed.notified();
            let deadline = self.state.borrow().deadline();
            match deadline {
                Some(deadline) => {
                    select! {
                        () = sleep_until(self.start + deadline) => self.change(|_| ()),
                        () = changed => {}
                    }
                }
                None => changed.await,
            }
        }
    }

    /// Waits until a client may enter.
    async fn acquire(&self, id: WriteId) -> Option<FencingToken> {
        self.change(|state| state.acquire(id));
        let entered = async {
            loop {
                let changed = self.changed.notified();
                let token = self.state.borrow().token_of(id);
                match token {
                    Some(token) => return token,
                    None => changed.await,
                }
            }
        };
        timeout(WAIT, entered).await.ok()
    }
}
