//! The kernel's part of TCP: delivers segments to connections, sends theirs, and keeps their timers.

use std::io;
use std::net::SocketAddr;

use crate::NodeId;
use crate::engine::lifecycle::StopKind;
use crate::engine::trace::code;
use crate::engine::{CONTEXT, WorldState};
use crate::net::transmit::Loss;
use crate::network::tcp::{ACK, Connection, Endpoint, Ends, FIN, HEADER, Header, Key, NO_LISTENER, RST, SYN};
use crate::network::{self, Content, Protocol};
use crate::timers::{Kind, Planned};

impl WorldState {
    /// Creates an endpoint.
    fn add_endpoint(&mut self, connection: Connection, ends: Ends, parent: Option<u32>) -> Key {
        let (node, port, peer, peer_port) = ends;
        let address = |node: NodeId, port| SocketAddr::new(self.nodes[node.index()].ip, port);
        let endpoint = Endpoint {
            node,
            peer,
            local: address(node, port),
            remote: address(peer, peer_port),
            connection,
            is_reported: false,
            handles: 1,
            parent,
            owns_port: parent.is_none(),
            readers: Default::default(),
            writers: Default::default(),
            queued: None,
            cause: 0,
        };
        let key = self.net.streams.endpoints.insert(endpoint);
        self.net.streams.ends.insert(ends, key.index);
        self.settle(key.index);
        key
    }

    /// Begins a connection.
    pub(super) fn connect(&mut self, node: NodeId, address: SocketAddr) -> io::Result<Key> {
        let Some(peer) = self.node_at(address.ip(), node) else {
            let message = format!("no node has the address {}", address.ip());
            return Err(io::Error::new(io::ErrorKind::HostUnreachable, message));
        };
        let mut port = self.claim_port(Protocol::Stream, node, 0)?;
        if (node, port) == (peer, address.port()) {
            // Avoid a self-connection.
            port = self.claim_port(Protocol::Stream, node, 0)?;
        }
        self.net.bind(Protocol::Stream, node, port, NO_LISTENER);
        let syn = self.net.streams.first_number();
        let connection = Connection::connect(syn, self.now);
        Ok(self.add_endpoint(connection, (node, port, peer, address.port()), None))
    }

    /// Delivers a segment to its connection.
    pub(crate) fn segment_arrives(&mut self, index: u32) {
        let message = self.net.messages.get_mut(index);
        let (network::Header { from, to, .. }, payload) =
            (message.header, std::mem::take(&mut *message.payload));
        let lost = self.accept_segment(from, to, &payload);
        *self.net.messages.get_mut(index).payload = payload;
        match lost {
            Some(why) => self.drop_message(index, why),
            None => self.net.messages.release(index),
        }
    }

    /// Handles a received segment. Returns the reason if it is dropped.
    fn accept_segment(&mut self, from: NodeId, to: NodeId, payload: &[u8]) -> Option<Loss> {
        let Some(header) = Header::decode(payload) else { return Some(Loss::Checksum) };
        let ends = (to, header.target, from, header.source);
        if let Some(&index) = self.net.streams.ends.get(&ends) {
            let now = self.now;
            let endpoint = self.net.streams.endpoints.get(index)?;
            let known = endpoint.connection.receive(&header, &payload[HEADER..], now);
            if endpoint.connection.is_open()
                && let Some(parent) = endpoint.parent.take()
            {
                self.complete(parent, index);
            }
            if !known {
                self.reject(ends, &header, payload.len());
            }
            self.settle(index);
        } else if header.flags == SYN {
            let listener = self.net.bound(Protocol::Stream, to, header.target);
            match listener.filter(|&index| index != NO_LISTENER && self.is_reachable(index, from)) {
                None => self.reject(ends, &header, payload.len()),
                Some(index) if self.take_backlog(index) => {
                    let syn = self.net.streams.first_number();
                    let connection = Connection::answer(syn, &header, self.now);
                    self.add_endpoint(connection, ends, Some(index));
                }
                Some(_) => return Some(Loss::BacklogFull),
            }
        } else if !header.has(RST) {
            self.reject(ends, &header, payload.len());
        }
        None
    }

    /// Returns whether a node can reach a listener. One on a loopback address is reachable only from its own
    /// node.
    fn is_reachable(&mut self, listener: u32, from: NodeId) -> bool {
        self.net.streams.listeners.get(listener).is_some_and(|it| !it.is_loopback || it.node == from)
    }

    /// Answers a segment that belongs to no connection with RST.
    fn reject(&mut self, (node, source, peer, target): Ends, header: &Header, size: usize) {
        let length = (size - HEADER) as u64 + u64::from(header.has(SYN)) + u64::from(header.has(FIN));
        let seq = if header.has(ACK) { header.ack } else { 0 };
        let ack = header.seq + length;
        let answer = Header { source, target, flags: RST | ACK, window: 0, seq, ack };
        let mut payload = self.net.messages.buffer();
        answer.encode(&mut payload, []);
        let label = self.net.label(answer.kind(0), false);
        self.transmit(node, peer, label, Content::Segment, payload);
    }

    /// Updates an endpoint after any change: sends its segments, wakes waiting tasks, sets its timer, and
    /// removes it if it is closed.
    pub(super) fn settle(&mut self, index: u32) {
        let now = self.now;
        loop {
            let net = &mut self.net;
            let mut payload = net.messages.buffer();
            let Some(endpoint) = net.streams.endpoints.get(index) else { return };
            let connection = &mut endpoint.connection;
            let Some(outgoing) = connection.next(now) else {
                net.messages.recycle(payload);
                break;
            };
            let length = outgoing.bytes.len() as u64;
            let header = Header {
                source: endpoint.local.port(),
                target: endpoint.remote.port(),
                flags: outgoing.flags,
                window: connection.receiving.advertise(),
                seq: outgoing.seq,
                ack: connection.receiving.next(),
            };
            header.encode(&mut payload, connection.sending.bytes(outgoing.bytes));
            let (node, peer) = (endpoint.node, endpoint.peer);
            let label = net.label(header.kind(length), false);
            self.transmit(node, peer, label, Content::Segment, payload);
        }
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return };
        if endpoint.connection.is_readable() {
            endpoint.readers.drain_into(&mut self.wakers);
        }
        if endpoint.connection.is_writable() {
            endpoint.writers.drain_into(&mut self.wakers);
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
        let ends = endpoint.ends();
        let owns_port = std::mem::take(&mut endpoint.owns_port);
        if self.net.streams.ends.get(&ends) != Some(&index) {
            return;
        }
        self.net.streams.ends.remove(&ends);
        if owns_port {
            self.net.unbind(Protocol::Stream, ends.0, ends.1);
        }
        self.nudge(ends);
    }

    /// Restarts the timer of a stalled peer, because something has changed that it may be waiting for.
    pub(super) fn nudge(&mut self, (node, port, peer, peer_port): Ends) {
        let now = self.now;
        let streams = &mut self.net.streams;
        let Some(&other) = streams.ends.get(&(peer, peer_port, node, port)) else { return };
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
        let Some(at) = endpoint.connection.deadline() else { return };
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
        let stalled = endpoint.connection.is_open() && endpoint.connection.sending.is_stalled();
        if stalled && !self.probe_has_effect(index) {
            if let Some(endpoint) = self.net.streams.endpoints.get(index) {
                endpoint.connection.sending.rest();
            }
            return false;
        }
        self.now = at;
        CONTEXT.with(|context| context.cause.set(cause));
        let Some(endpoint) = self.net.streams.endpoints.get(index) else { return false };
        let (node, peer, port) = (endpoint.node, endpoint.peer, endpoint.remote.port());
        let what = endpoint.connection.expire(at);
        let event = self.record(code::STREAM, node, peer.index() as u64, u64::from(port), |line, world| {
            line.text("to", world.node_name(peer)).field("port", u64::from(port)).text("what", what);
        });
        CONTEXT.with(|context| context.cause.set(event));
        self.settle(index);
        true
    }

    /// Returns whether a zero-window probe would have an effect: the peer is gone or has space again.
    fn probe_has_effect(&mut self, index: u32) -> bool {
        let streams = &mut self.net.streams;
        let Some(endpoint) = streams.endpoints.get(index) else { return false };
        let (edge, (node, port, peer, peer_port)) = (endpoint.connection.sending.edge(), endpoint.ends());
        let other = streams.ends.get(&(peer, peer_port, node, port)).copied();
        match other.and_then(|other| streams.endpoints.get(other)) {
            Some(other) => other.connection.receiving.edge() > edge,
            None => true,
        }
    }

    /// Ends the streams of a node that stops. After a process crash the host resets the connections, except
    /// those that the process had closed, which the host finishes. After a power loss nothing is sent.
    pub(crate) fn close_streams(&mut self, node: NodeId, death: StopKind) {
        for index in self.net.streams.listeners.indices(|listening| listening.node == node) {
            self.close_listener(index, death != StopKind::PowerLoss);
        }
        let crash = death != StopKind::PowerLoss;
        let mine = |it: &Endpoint| it.node == node && !(crash && it.connection.is_abandoned());
        for index in self.net.streams.endpoints.indices(mine) {
            self.end_stream(index, crash);
        }
    }

    /// Removes an endpoint immediately. If `reset_peer` is set, the peer receives RST.
    pub(super) fn end_stream(&mut self, index: u32, reset_peer: bool) {
        if reset_peer && let Some(endpoint) = self.net.streams.endpoints.get(index) {
            endpoint.connection.reset();
            self.settle(index);
        }
        self.remove_endpoint(index);
    }
}
