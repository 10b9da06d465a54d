//! The process of a branch.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use futures::future::LocalBoxFuture;
use stormglass_base::channels::{self, Channels, Event};
use stormglass_base::requests;
use stormglass_base::retry::{Backoff, Retry};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::select;
use stormglass_sim::sync::Notify;
use stormglass_sim::time::{system_now, timeout};

use crate::bugs::Bugs;
use crate::message::{Board, Message, Post, Send, Snapshot, Take, Write};
use crate::protocol::{self, Branch};
use crate::spec::{Observation, Probe};

pub use stormglass_base::server_error::ServerError;

requests! {
    Send -> bool, as "SendMoney";
    Write -> (), as "WritePost";
    Take -> Snapshot, as "TakeSnapshot";
    Board -> Vec<Post>, as "ReadBoard";
}

/// The time after which a client that waits for a snapshot has asked again.
const WAIT: Duration = Duration::from_secs(2);

/// The configuration of a branch.
#[derive(Debug, Clone)]
pub struct Config {
    /// The address to listen at. The default, ":7000", is loopback outside of a world.
    pub address: String,
    /// Its index among the branches.
    pub branch: u32,
    /// The addresses of all branches, in the same order at each.
    pub branches: Vec<String>,
    /// The money with which each branch begins.
    pub opening: u64,
    /// Whether the channels between branches are as the papers assume them. Otherwise messages arrive as the network delivers them.
    pub has_reliable_channels: bool,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// Port 7000, no other branches, 1000 to begin with.
    fn default() -> Self {
        Config {
            address: ":7000".into(),
            branch: 0,
            branches: Vec::new(),
            opening: 1000,
            has_reliable_channels: true,
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// Runs a branch until its port fails. It never returns `Ok`.
///
/// # Errors
/// [`ServerError::Port`].
pub fn run(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(async move {
        let address = config.address.clone();
        let bound = Server::bind(&address).await;
        let mut server = bound.map_err(|error| ServerError::port(&address, Err(error)))?;
        let Config { branch, opening, bugs, .. } = config;
        let backoff = Backoff { first: Duration::from_millis(10), most: Duration::from_secs(1) };
        let (channels, mut events) = Channels::open(
            channels::Config {
                process: branch,
                processes: config.branches.clone(),
                retry: Retry { reply: Duration::from_millis(100), backoff, patience: None },
                is_reliable: config.has_reliable_channels,
            },
            &mut server,
        );
        let branches = config.branches.len().max(1) as u32;
        let state = Branch::new(protocol::Config { branch, branches, opening, bugs });
        config.probe.observe(|| Observation::Opened { branch, money: opening });
        let running =
            Rc::new(Running { config, state: RefCell::new(state), channels, changed: Notify::new() });
        let host = running.clone();
        server.on_maybe(move |_, send: Send| {
            let sent = host.change(|state, now| state.send(send, now));
            async move { sent }
        });
        let host = running.clone();
        server.on_maybe(move |_, write: Write| {
            let is_written = host.change(|state, _| state.write(write));
            async move { is_written.then_some(()) }
        });
        let host = running.clone();
        server.on(move |_, Board { after }: Board| {
            let posts = host.state.borrow().posts().iter().skip(after as usize).cloned().collect();
            async move { posts }
        });
        let host = running.clone();
        server.on_maybe(move |_, take: Take| {
            let host = host.clone();
            async move { host.take(take).await }
        });
        let receive = async {
            while let Some(event) = events.recv().await {
                // Messages to branches are never given up.
                if let Event::Received { from, message } = event {
                    running.change(|state, now| state.receive(from, message, now));
                }
            }
        };
        select! {
            closed = server.serve() => Err(ServerError::port(&address, closed)),
            () = receive => Err(ServerError::port(&address, Ok(()))),
        }
    })
}

struct Running {
    config: Config,
    state: RefCell<Branch>,
    channels: Rc<Channels<Message>>,
    /// Wakes the tasks that wait for a snapshot.
    changed: Notify,
}

impl Running {
    /// Changes the state, reports what has happened, and sends the messages.
    fn change<T>(&self, act: impl FnOnce(&mut Branch, u64) -> T) -> T {
        let now = system_now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
        let (result, messages, events) = {
            let mut state = self.state.borrow_mut();
            (act(&mut state, now), state.take_messages(), state.take_events())
        };
        let branch = self.config.branch;
        events
            .into_iter()
            .for_each(|event| self.config.probe.observe(|| Observation::Event { branch, now, event }));
        messages.into_iter().for_each(|(to, message)| self.channels.send(to, message));
        self.changed.notify_waiters();
        result
    }

    /// Takes a snapshot, and waits until it is complete.
    async fn take(&self, take: Take) -> Option<Snapshot> {
        let id = self.change(|state, _| state.begin(take.id))?;
        let complete = async {
            loop {
                let changed = self.changed.notified();
                let snapshot = self.state.borrow().snapshot(id).cloned();
                match snapshot {
                    Some(snapshot) => return snapshot,
                    None => changed.await,
                }
            }
        };
        timeout(WAIT, complete).await.ok()
    }
}
