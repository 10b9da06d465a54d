//! TCP sockets: binding, listening, connecting and closing. [`stream`] has what a connected one does.

mod info;
mod stream;

use std::cell::Cell;
use std::ffi::c_int;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::Poll;

use super::Shutdown;
use super::address::RawAddress;
use super::inet::{self, Origin, with_network};
use super::options::Options;
use crate::NodeId;
use crate::engine::net::Opener;
use crate::engine::net::connections::SocketOwner;
use crate::engine::{WorldState, with_world};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::file::{File, IN};
use crate::model::network::tcp::{Endpoint, Ends, Key, Listening, Settings};
use crate::model::network::{Binding, BindingKey, Protocol};
use stream::Phase;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Unconnected,
    Listening(Key),
    /// No call of `connect` has reported the outcome yet.
    Connecting(Key),
    Connected(Key),
}

pub(super) struct Tcp {
    origin: Cell<Origin>,
    binding: Cell<Option<BindingKey>>,
    state: Cell<State>,
    /// What the program has shut down.
    shutdown: Cell<Shutdown>,
    is_within_node: Cell<bool>,
    /// Whether it was shut down after an attempt to connect had failed, and before `connect` had said so.
    is_given_up: Cell<bool>,
}

impl Tcp {
    pub(super) fn new(node: NodeId, family: c_int) -> Tcp {
        Tcp {
            origin: Cell::new(Origin::new(node, family)),
            binding: Cell::default(),
            state: Cell::new(State::Unconnected),
            shutdown: Cell::default(),
            is_within_node: Cell::default(),
            is_given_up: Cell::default(),
        }
    }

    fn key(&self) -> Option<Key> {
        match self.state.get() {
            State::Connecting(key) | State::Connected(key) => Some(key),
            State::Unconnected | State::Listening(_) => None,
        }
    }

    fn endpoint<'a>(&self, world: &'a mut WorldState) -> Option<&'a mut Endpoint> {
        world.net.streams.endpoints.at(self.key()?)
    }

    /// Makes the connection, if there is one, report its events to a file.
    pub(super) fn attach(&self, file: &File) {
        with_world(|world| {
            if let Some(observed) = self.endpoint(world).and_then(|it| it.observed.as_mut()) {
                observed.watch = Some(inet::watch(file));
            }
        });
    }

    /// Records the process that uses the connection, for reports.
    pub(super) fn note_owner(&self, caller: &Caller<'_>, file: &Rc<File>) {
        let Some(key) = self.key().filter(|_| !caller.process.is_linked()) else { return };
        let pid = caller.process.pid;
        with_world(|world| {
            let log = &mut world.executables.connections;
            if world.net.streams.endpoints.holds(key) && log.is_incoming(key.index) {
                caller.thread.history.update(|it| crate::activity::ThreadHistory { has_served: true, ..it });
            }
            if world.net.streams.endpoints.holds(key) && log.is_new_owner(key.index, pid) {
                let name =
                    caller.process.threads.borrow().first().map(|it| it.name.get()).unwrap_or_default();
                let name = String::from_utf8_lossy(&name).trim_end_matches('\0').to_owned();
                let file = Rc::downgrade(file);
                let is_awaited = move || file.upgrade().is_some_and(|file| file.is_awaited());
                log.set_owner(key.index, SocketOwner { name, pid }, Box::new(is_awaited));
            }
        });
    }

    pub(super) fn local(&self) -> SocketAddr {
        self.origin.get().address
    }

    /// Returns the peer's address, even if the connection has ended.
    pub(super) fn remote(&self) -> SocketAddr {
        with_world(|world| self.endpoint(world).map(|it| it.remote)).unwrap_or(self.origin.get().requested)
    }

    pub(super) fn peer(&self) -> Result<SocketAddr> {
        ensure(with_world(|world| self.status(world).phase) == Phase::Open, libc::ENOTCONN)?;
        Ok(self.remote())
    }

    pub(super) fn is_listening(&self) -> bool {
        matches!(self.state.get(), State::Listening(_))
    }

    pub(super) fn is_bound(&self) -> bool {
        self.binding.get().is_some() || self.state.get() != State::Unconnected
    }

    pub(super) fn is_within_node(&self) -> bool {
        self.is_within_node.get()
    }

    /// Returns the connection's settings with its current buffer sizes, which may have grown
    /// automatically.
    pub(super) fn settings(&self, options: &Options) -> Settings {
        let mut settings = options.settings(self.is_within_node());
        with_world(|world| self.endpoint(world).map(|it| it.connection.add_growth(&mut settings)));
        settings
    }

    /// Passes the options on to the port, the listener and the connection.
    pub(super) fn configure(&self, options: &Options) {
        // Without the network there is nothing to configure.
        _ = with_network(|world| {
            let (settings, now) = (options.settings(self.is_within_node()), world.now);
            if let Some(binding) = self.binding.get().and_then(|key| world.net.bindings.get(key)) {
                binding.reuse = settings.reuse;
            }
            if let State::Listening(key) = self.state.get()
                && let Some(listening) = world.net.streams.listeners.at(key)
            {
                listening.settings = Some(settings);
            }
            if let (Some(key), Some(endpoint)) = (self.key(), self.endpoint(world)) {
                endpoint.connection.configure(settings, now);
                if let Some(observed) = &mut endpoint.observed {
                    observed.unsent_limit = options.unsent_limit();
                }
                world.settle(key.index);
            }
            Ok(())
        });
    }

    pub(super) fn bind(&self, raw: &RawAddress, options: &Options) -> Result<()> {
        with_network(|world| {
            let origin = self.origin.get();
            let requested = origin.to_bind(world, raw, options)?;
            ensure(!self.is_bound(), libc::EINVAL)?;
            self.take_port(world, Origin { requested, ..origin }, options)
        })
    }

    /// Binds the address that `origin` requests.
    fn take_port(&self, world: &mut WorldState, origin: Origin, options: &Options) -> Result<()> {
        let Origin { node, requested, .. } = origin;
        let claim = inet::claim(requested.ip(), options);
        // A port that Linux chooses has no connection either, so a program can close it and bind it again.
        let attempts = if requested.port() == 0 { 1024 } else { 1 };
        for _ in 0..attempts {
            let port = world.claim_port(Protocol::Stream, node, requested.port(), &claim)?;
            if !world.has_connection_at(node, port, &claim) {
                self.hold(world, origin, port, claim);
                return Ok(());
            }
        }
        errno(libc::EADDRINUSE)
    }

    fn hold(&self, world: &mut WorldState, origin: Origin, port: u16, claim: Binding) {
        self.binding.set(Some(world.net.bindings.add(Protocol::Stream.port(origin.node, port), claim)));
        self.origin.set(Origin { address: SocketAddr::new(claim.scope.ip, port), ..origin });
    }

    pub(super) fn listen(&self, file: &File, backlog: u32, options: &Options) -> Result<()> {
        with_network(|world| {
            if let State::Listening(key) = self.state.get() {
                world.net.streams.listeners.at(key).into_iter().for_each(|it| it.backlog = backlog);
                return Ok(());
            }
            ensure(self.state.get() == State::Unconnected, libc::EINVAL)?;
            if self.binding.get().is_none() {
                self.take_port(world, self.origin.get(), options)?;
            }
            let binding = self.binding.get().filter(|&key| !world.net.bindings.is_contested(key));
            let Some(binding) = binding else { return errno(libc::EADDRINUSE) };
            let mut listening = Listening::new(file.node, binding, backlog, Some(options.settings(false)));
            listening.notifier = Some(file.notifier(IN));
            self.state.set(State::Listening(world.open_listener(listening)));
            Ok(())
        })
    }

    pub(super) fn accept(&self) -> Poll<Result<Tcp>> {
        let State::Listening(key) = self.state.get() else { return Poll::Ready(errno(libc::EINVAL)) };
        let accepted = with_world(|world| {
            let streams = &mut world.net.streams;
            let index = streams.listeners.at(key)?.complete.pop_front()?;
            let key = Key { index, generation: streams.endpoints.generation(index)? };
            let endpoint = streams.endpoints.at(key)?;
            Some(Tcp {
                origin: Cell::new(Origin { address: endpoint.local, ..self.origin.get() }),
                binding: Cell::default(),
                state: Cell::new(State::Connected(key)),
                shutdown: Cell::default(),
                is_within_node: Cell::new(endpoint.ends.node == endpoint.ends.peer),
                is_given_up: Cell::default(),
            })
        });
        accepted.map_or(Poll::Pending, |accepted| Poll::Ready(Ok(accepted)))
    }

    /// Begins to connect. Returns `false` if an earlier call has done so.
    pub(super) fn connect(&self, file: &File, raw: &RawAddress, options: &Options) -> Result<bool> {
        ensure(!self.is_given_up.get(), libc::EINVAL)?;
        match self.state.get() {
            State::Unconnected => {}
            State::Connecting(_) => return Ok(false),
            State::Listening(_) | State::Connected(_) => return errno(libc::EISCONN),
        }
        let origin = self.origin.get();
        let target = raw.inet(origin.family)?;
        with_network(|world| {
            let path = origin.path(world, target, options)?;
            let Some(peer) = path.peer else { return errno(libc::EHOSTUNREACH) };
            let (node, port) = (origin.node, origin.address.port());
            let mut ends = Ends { node, port, peer, peer_port: target.port(), route: path.route };
            let claim = inet::claim(path.source, options);
            if let Some(key) = self.binding.get() {
                ensure(!world.net.streams.ends.contains_key(&ends), libc::EADDRNOTAVAIL)?;
                world.net.bindings.get(key).into_iter().for_each(|binding| *binding = claim);
                self.origin.set(Origin { address: SocketAddr::new(path.source, port), ..origin });
            } else {
                ends = world.free_ends(ends, &claim).or(errno(libc::EADDRNOTAVAIL))?;
                self.hold(world, origin, ends.port, claim);
            }
            world.announce_connect(node, peer);
            self.is_within_node.set(peer == node);
            let key = world.send_syn(ends, Opener::Socket, Some(options.settings(peer == node)));
            self.state.set(State::Connecting(key));
            if let Some(observed) = self.endpoint(world).and_then(|it| it.observed.as_mut()) {
                (observed.watch, observed.unsent_limit) = (Some(inet::watch(file)), options.unsent_limit());
            }
            Ok(true)
        })
    }

    /// Returns the outcome of connecting, once there is one.
    pub(super) fn connected(&self) -> Poll<Result<()>> {
        match (with_world(|world| self.status(world).phase), self.key()) {
            (Phase::Connecting, _) => Poll::Pending,
            (Phase::Open, Some(key)) => {
                self.state.set(State::Connected(key));
                Poll::Ready(Ok(()))
            }
            _ => {
                let error = self.take_error().unwrap_or(libc::ECONNABORTED);
                self.disconnect();
                Poll::Ready(errno(error))
            }
        }
    }

    /// Aborts the connection or stops listening. The socket can then be used again.
    pub(super) fn disconnect(&self) {
        let origin = self.origin.get();
        self.end(true, origin.requested.port() == 0);
        self.shutdown.take();
        self.is_given_up.take();
        let ip = origin.requested.ip();
        self.origin.set(Origin { address: SocketAddr::new(ip, origin.address.port()), ..origin });
        with_world(|world| {
            self.binding.get().and_then(|key| world.net.bindings.get(key)).map(|it| it.scope.ip = ip)
        });
    }

    /// Closes the socket. If `aborts` is set, the peer receives RST and unsent data is lost.
    pub(super) fn close(&self, aborts: bool) {
        self.end(aborts, true);
    }

    fn end(&self, aborts: bool, frees_port: bool) {
        let state = self.state.replace(State::Unconnected);
        let binding = if frees_port { self.binding.take() } else { None };
        if state == State::Unconnected && binding.is_none() {
            return;
        }
        // If the node has crashed, the network cleans up instead.
        _ = with_network(|world| {
            match state {
                State::Listening(key) if world.net.streams.listeners.holds(key) => {
                    world.close_listener(key.index, true)
                }
                State::Connecting(key) | State::Connected(key) if world.net.streams.endpoints.holds(key) => {
                    if aborts {
                        world.end_stream(key.index, true)
                    } else {
                        world.release_stream(key.index)
                    }
                }
                _ => {}
            }
            binding.into_iter().for_each(|key| world.net.bindings.remove(key));
            Ok(())
        });
    }
}
