//! The kernel's part of TCP: delivers segments to connections, sends theirs, and keeps their timers.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use super::transmit::Loss;
use crate::NodeId;
use crate::engine::lifecycle::StopKind;
use crate::engine::trace::code;
use crate::engine::{CONTEXT, WorldState};
use crate::model::network::tcp::{
    ACK, Connection, Endpoint, Ends, FIN, HEADER, Header, HeldAddress, Key, RST, Response, SYN, Settings,
    Stamp,
};
use crate::model::network::{self, Binding, BindingKey, Content, Protocol, Role, Route};
use crate::model::timers::{Kind, Planned};

/// What an endpoint has its local port from.
pub(crate) enum Opener {
    Listener(u32),
    /// A binding that ends with the connection.
    Ephemeral(BindingKey),
    /// The socket of a process.
    Socket,
}

fn held_by(endpoint: &Endpoint) -> Option<HeldAddress> {
    endpoint
        .connection
        .settings()
        .map(|settings| HeldAddress { local: endpoint.local, reuse: settings.reuse })
}

impl WorldState {
    /// Creates an endpoint. One with settings belongs to the socket of a process.
    fn add_endpoint(
        &mut self,
        mut connection: Connection,
        ends: Ends,
        opener: Opener,
        settings: Option<Settings>,
    ) -> Key {
        if let Some(settings) = settings {
            connection.configure(settings, self.now);
            connection.enable_growth();
            self.resolve_neighbour(ends);
        }
        let endpoint = Endpoint {
            ends,
            local: self.address_of(ends.node, ends.route.from, ends.port),
            remote: self.address_of(ends.peer, ends.route.to, ends.peer_port),
            connection,
            is_reported: false,
            handles: 1,
            parent: if let Opener::Listener(index) = opener { Some(index) } else { None },
            binding: if let Opener::Ephemeral(key) = opener { Some(key) } else { None },
            observed: settings.map(|_| Box::default()),
            readers: Default::default(),
            writers: Default::default(),
            queued: None,
            cause: 0,
        };
        let key = self.net.streams.endpoints.insert(endpoint);
        self.net.streams.ends.insert(ends, key.index);
        self.log_opening(key.index, ends, !matches!(opener, Opener::Listener(_)));
        self.settle(key.index);
        key
    }

    /// Begins a connection from an ephemeral port.
    pub(crate) fn connect(&mut self, node: NodeId, address: SocketAddr) -> io::Result<Key> {
        let Some(peer) = self.node_at(address.ip(), node) else {
            let message = format!("no node has the address {}", address.ip());
            return Err(io::Error::new(io::ErrorKind::HostUnreachable, message));
        };
        let route = Route::between(Ipv4Addr::UNSPECIFIED.into(), address.ip());
        let binding = Binding::exclusive(self.address_of(node, route.from, 0).ip(), Role::Reserved);
        let ends =
            self.free_ends(Ends { node, port: 0, peer, peer_port: address.port(), route }, &binding)?;
        let binding = self.net.bindings.add(Protocol::Stream.port(node, ends.port), binding);
        Ok(self.send_syn(ends, Opener::Ephemeral(binding), None))
    }

    /// Completes a four-tuple with an ephemeral port, so that it is not in use and does not connect to itself.
    pub(crate) fn free_ends(&mut self, mut ends: Ends, binding: &Binding) -> io::Result<Ends> {
        for _ in 0..=u16::MAX {
            ends.port = self.claim_port(Protocol::Stream, ends.node, 0, binding)?;
            if (ends.node, ends.port) != (ends.peer, ends.peer_port)
                && !self.net.streams.ends.contains_key(&ends)
            {
                return Ok(ends);
            }
        }
        Err(io::ErrorKind::AddrNotAvailable.into())
    }

    /// Returns whether a connection of a process keeps a new socket from a port, or one in TIME-WAIT does.
    pub(crate) fn has_connection_at(&self, node: NodeId, port: u16, new: &Binding) -> bool {
        let streams = &self.net.streams;
        let excludes = |HeldAddress { local, reuse }| {
            let held = Binding { reuse, ..Binding::exclusive(local.ip(), Role::Reserved) };
            local.port() == port && held.excludes(new)
        };
        let is_live = |connection: &Connection| {
            let is_in_time_wait = connection.remains(self.now).is_some_and(|it| !it.has_expired(self.now));
            connection.broken().is_none() && (!connection.has_ended() || is_in_time_wait)
        };
        let holds = |it: &Endpoint| {
            it.ends.node == node && is_live(&it.connection) && held_by(it).is_some_and(excludes)
        };
        !streams.endpoints.indices(holds).is_empty() || streams.time_waits.holds(node, self.now, excludes)
    }

    /// Begins a connection with a four-tuple that is not in use. It may be in TIME-WAIT, as with `tcp_tw_reuse`.
    pub(crate) fn send_syn(&mut self, ends: Ends, opener: Opener, settings: Option<Settings>) -> Key {
        self.net.streams.time_waits.remove(ends);
        let syn = self.net.streams.first_number();
        self.add_endpoint(Connection::connect(syn, self.now), ends, opener, settings)
    }

    /// Delivers a segment to its connection.
    pub(crate) fn segment_arrives(&mut self, index: u32, route: Route) {
        let message = self.net.messages.get_mut(index);
        let (network::Header { from, to, .. }, payload) =
            (message.header, std::mem::take(&mut *message.payload));
        if payload.len() <= HEADER {
            self.count_control_message(from, to);
        }
        let lost = self.accept_segment(from, to, route, &payload);
        *self.net.messages.get_mut(index).payload = payload;
        match lost {
            Some(why) => self.drop_message(index, why),
            None => self.net.messages.release(index),
        }
    }

    /// Handles a received segment. Returns the reason if it is dropped.
    fn accept_segment(&mut self, from: NodeId, to: NodeId, route: Route, payload: &[u8]) -> Option<Loss> {
        let Some(header) = Header::decode(payload) else { return Some(Loss::Checksum) };
        let ends = Ends {
            node: to,
            port: header.target,
            peer: from,
            peer_port: header.source,
            route: route.reversed(),
        };
        if let Some(&index) = self.net.streams.ends.get(&ends) {
            let now = self.now;
            let endpoint = self.net.streams.endpoints.get(index)?;
            let known = endpoint.connection.receive(&header, &payload[HEADER..], now);
            if endpoint.parent.is_some() {
                self.complete(index);
            }
            if !known {
                self.reject(ends, &header, payload.len());
            }
            self.settle(index);
            return None;
        }
        match self.net.streams.time_waits.receive(ends, &header, (payload.len() - HEADER) as u64, self.now) {
            Response::Ignore => {}
            Response::Send(answer) => self.send_without_data(ends, &answer),
            Response::NoConnection => return self.accept_stranger(ends, &header, payload),
        }
        None
    }

    /// Handles a segment that belongs to no connection. Returns the reason if it is dropped.
    fn accept_stranger(&mut self, ends: Ends, header: &Header, payload: &[u8]) -> Option<Loss> {
        if header.flags == SYN {
            match self.listener_for(ends) {
                None => {
                    self.miss_port(ends.peer, ends.node, ends.port);
                    self.reject(ends, header, payload.len());
                }
                Some(index) if self.take_backlog(index) => {
                    let syn = self.net.streams.first_number();
                    let connection = Connection::answer(syn, header, self.now);
                    let settings = self.net.streams.listeners.peek(index).and_then(|it| it.settings);
                    self.add_endpoint(connection, ends, Opener::Listener(index), settings);
                }
                Some(_) => return Some(Loss::BacklogFull),
            }
        } else if !header.has(RST) {
            self.reject(ends, header, payload.len());
        }
        None
    }

    /// Returns the listener that gets a new connection.
    fn listener_for(&self, ends: Ends) -> Option<u32> {
        let (name, flow) =
            (Protocol::Stream.port(ends.node, ends.port), self.flow(ends.peer, ends.peer_port));
        let ip = self.address_of(ends.node, ends.route.from, 0).ip();
        match self
            .net
            .bindings
            .receiver(name, ip, flow, |role| matches!(role, Role::Listener(_)).then_some(0))?
        {
            Role::Listener(index) => Some(index),
            _ => None,
        }
    }

    /// Answers a segment that belongs to no connection with RST.
    fn reject(&mut self, ends: Ends, header: &Header, size: usize) {
        let Ends { port: source, peer_port: target, .. } = ends;
        let length = (size - HEADER) as u64 + u64::from(header.has(SYN)) + u64::from(header.has(FIN));
        let seq = if header.has(ACK) { header.ack } else { 0 };
        let ack = header.seq + length;
        self.send_without_data(
            ends,
            &Header { source, target, flags: RST | ACK, seq, ack, ..Header::default() },
        );
    }

    fn send_without_data(&mut self, ends: Ends, header: &Header) {
        let mut payload = self.net.messages.buffer();
        header.encode(&mut payload, [&[], &[]]);
        let label = self.net.label(header.kind(0), false);
        self.transmit(ends.node, ends.peer, label, Content::Segment(ends.route), payload);
    }

    /// Updates an endpoint after any change: sends its segments, wakes waiting tasks, sets its timer, and
    /// removes it if it is closed.
    pub(crate) fn settle(&mut self, index: u32) {
        let now = self.now;
        loop {
            let net = &mut self.net;
            let Some(endpoint) = net.streams.endpoints.get(index) else { return };
            let connection = &mut endpoint.connection;
            let Some(outgoing) = connection.next(now) else { break };
            let mut payload = net.messages.buffer();
            let length = outgoing.bytes.len() as u64;
            let header = Header {
                source: endpoint.ends.port,
                target: endpoint.ends.peer_port,
                flags: outgoing.flags,
                window: connection.receiving.advertise(),
                seq: outgoing.seq,
                ack: connection.receiving.next(),
                stamp: Stamp::at(now),
                echo: connection.take_echo(),
            };
            header.encode(&mut payload, connection.sending.bytes(outgoing.bytes));
            let Ends { node, peer, route, .. } = endpoint.ends;
            let label = net.label(header.kind(length), false);
            self.transmit(node, peer, label, Content::Segment(route), payload);
        }
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return };
        if endpoint.connection.is_readable() {
            endpoint.readers.drain_into(&mut self.wakers);
        }
        if endpoint.connection.is_writable() {
            endpoint.writers.drain_into(&mut self.wakers);
        }
        if let Some(observed) = &mut endpoint.observed {
            observed.update(&endpoint.connection, &mut self.wakers);
        }
        let broken = endpoint.connection.broken().is_some();
        let over = endpoint.connection.is_over() || (broken && endpoint.parent.is_some());
        if broken || over {
            self.forget_connection(index);
        }
        if over { self.remove_endpoint(index) } else { self.set_timer(index) }
    }

    /// Stops routing the connection's segments to this endpoint.
    fn forget_connection(&mut self, index: u32) {
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return };
        let ends = endpoint.ends;
        if self.net.streams.ends.get(&ends) != Some(&index) {
            return;
        }
        self.net.streams.ends.remove(&ends);
        if let Some(binding) = endpoint.binding.take() {
            self.net.bindings.remove(binding);
        }
        if let Some(remains) = endpoint.connection.remains(self.now) {
            self.net.streams.time_waits.insert(ends, remains, held_by(endpoint), self.now);
        }
        self.log_closing(index, ends);
        self.nudge(ends);
    }

    /// Restarts the timer of a stalled peer, because something has changed that it may be waiting for.
    pub(crate) fn nudge(&mut self, ends: Ends) {
        let now = self.now;
        let streams = &mut self.net.streams;
        let Some(&other) = streams.ends.get(&ends.reversed()) else { return };
        let Some(endpoint) = streams.endpoints.get(other) else { return };
        endpoint.connection.sending.nudge(now);
        self.set_timer(other);
    }

    fn remove_endpoint(&mut self, index: u32) {
        self.forget_connection(index);
        let Some(mut endpoint) = self.net.streams.endpoints.remove(index) else { return };
        endpoint.readers.drain_into(&mut self.wakers);
        endpoint.writers.drain_into(&mut self.wakers);
        if let Some(parent) = endpoint.parent {
            self.fail_handshake(parent);
        }
    }

    /// Schedules the next deadline of an endpoint, unless an earlier entry in the queue already covers it.
    fn set_timer(&mut self, index: u32) {
        let streams = &mut self.net.streams;
        let (Some(generation), Some(endpoint)) =
            (streams.endpoints.generation(index), streams.endpoints.get(index))
        else {
            return;
        };
        // An option may set a deadline that has passed.
        let Some(at) = endpoint.connection.deadline().map(|at| at.max(self.now)) else { return };
        endpoint.cause = CONTEXT.with(|context| context.cause.get());
        if endpoint.queued.is_none_or(|queued| at < queued) {
            endpoint.queued = Some(at);
            self.queue.push(at, Planned::new(Kind::Stream, generation, index));
        }
    }

    /// Handles the queue's entry for the timer of a stream. Returns `false` if nothing was due: the stream is gone,
    /// or its deadline has moved.
    pub(crate) fn stream_timer(&mut self, at: u64, planned: Planned) -> bool {
        let index = planned.index();
        if !self.net.streams.endpoints.generation(index).is_some_and(|it| planned.fits(it)) {
            return false;
        }
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return false };
        endpoint.queued = endpoint.queued.filter(|queued| *queued > at);
        let (Some(deadline), cause) = (endpoint.connection.deadline(), endpoint.cause) else { return false };
        if deadline > at {
            self.set_timer(index);
            return false;
        }
        if endpoint.connection.only_probes() && !self.probe_has_effect(index) {
            if let Some(endpoint) = self.net.streams.endpoints.get(index) {
                endpoint.connection.sending.rest();
            }
            return false;
        }
        self.now = at;
        CONTEXT.with(|context| context.cause.set(cause));
        let is_unreachable = self.net.streams.endpoints.peek(index).is_some_and(|it| self.is_unreachable(it));
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return false };
        let Ends { node, peer, peer_port: port, .. } = endpoint.ends;
        let connection = &mut endpoint.connection;
        let what = if is_unreachable { connection.expire_unreachable() } else { connection.expire(at) };
        let event = self.record(code::STREAM, node, peer.index() as u64, u64::from(port), |line, world| {
            line.text("to", world.node_name(peer)).field("port", u64::from(port)).text("what", what);
        });
        CONTEXT.with(|context| context.cause.set(event));
        self.complete(index);
        self.settle(index);
        true
    }

    /// Returns whether a zero-window probe would have an effect: the peer is gone or has space again.
    fn probe_has_effect(&mut self, index: u32) -> bool {
        let streams = &mut self.net.streams;
        let Some(endpoint) = streams.endpoints.get(index) else { return false };
        let (edge, ends) = (endpoint.connection.sending.edge(), endpoint.ends);
        let other = streams.ends.get(&ends.reversed()).copied();
        match other.and_then(|other| streams.endpoints.get(other)) {
            Some(other) => other.connection.receiving.edge() > edge,
            None => true,
        }
    }

    /// Ends the streams of a node that stops. After a process crash the host closes them, as the process would have.
    /// After a power loss nothing is sent.
    pub(crate) fn close_streams(&mut self, node: NodeId, death: StopKind) {
        for index in self.net.streams.listeners.indices(|listening| listening.node == node) {
            self.close_listener(index, death != StopKind::PowerLoss);
        }
        let crash = death != StopKind::PowerLoss;
        let mine = |it: &Endpoint| it.ends.node == node && !(crash && it.connection.is_abandoned());
        for index in self.net.streams.endpoints.indices(mine) {
            if crash { self.close_for_dead_process(index) } else { self.remove_endpoint(index) }
        }
        if !crash {
            self.net.streams.time_waits.remove_node(node);
            self.net.streams.neighbours.retain(|(owner, _)| *owner != node);
        }
    }

    fn close_for_dead_process(&mut self, index: u32) {
        // Handles can outlive their node. Their calls must fail, and their waiting tasks must notice.
        self.net.streams.endpoints.revoke_keys(index);
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return };
        endpoint.readers.drain_into(&mut self.wakers);
        endpoint.writers.drain_into(&mut self.wakers);
        // The entry in the queue of timers was such a key too.
        endpoint.queued = None;
        endpoint.handles = 1;
        self.release_stream(index);
    }

    /// Removes an endpoint immediately. If `reset_peer` is set, the peer receives RST.
    pub(crate) fn end_stream(&mut self, index: u32, reset_peer: bool) {
        if reset_peer && let Some(endpoint) = self.net.streams.endpoints.get(index) {
            endpoint.connection.reset();
            self.settle(index);
        }
        self.remove_endpoint(index);
    }
}
