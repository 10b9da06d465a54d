//! The connection endpoints and listeners of a world.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::task::Waker;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::Settings;
use super::connection::Connection;
use super::time_wait::TimeWaits;
use crate::NodeId;
use crate::model::network::{BindingKey, Route, Waiters, Watch};
use crate::model::random::StreamId;

/// A slot and its generation, which a handle holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) index: u32,
    pub(crate) generation: u32,
}

/// The four-tuple of an endpoint: this node and port, and the peer's node and port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ends {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    pub(crate) peer: NodeId,
    pub(crate) peer_port: u16,
    /// The addresses of the segments that this endpoint sends.
    pub(crate) route: Route,
}

impl Ends {
    /// Returns the four-tuple of the peer's endpoint.
    pub(crate) fn reversed(self) -> Ends {
        let Ends { node, port, peer, peer_port, route } = self;
        Ends { node: peer, port: peer_port, peer: node, peer_port: port, route: route.reversed() }
    }
}

impl Hash for Ends {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let nodes = (self.node.index() as u64) << 48 ^ (self.peer.index() as u64) << 32;
        state.write_u64(nodes | u64::from(self.port) << 16 | u64::from(self.peer_port));
    }
}

/// What the socket of a process has seen of its endpoint.
#[derive(Debug, Default)]
pub(crate) struct Observed {
    /// `None` until the connection is accepted.
    pub(crate) watch: Option<Watch>,
    /// The next expected sequence number.
    received: u64,
    was_open: bool,
    was_at_end: bool,
    was_broken: bool,
    /// Whether the send buffer was found full, so that room in it is an event.
    pub(crate) awaits_room: bool,
    /// Whether `close` waits for the acknowledgement of the FIN.
    pub(crate) awaits_finish: bool,
    /// `TCP_NOTSENT_LOWAT`: from this number of unsent bytes on, the socket is not writable.
    pub(crate) unsent_limit: Option<usize>,
}

impl Observed {
    /// Returns whether polling reports room. As on Linux, a third of the buffer must be free.
    pub(crate) fn has_room(&self, connection: &Connection) -> bool {
        let sending = &connection.sending;
        sending.room() > 0
            && sending.room() >= sending.queued() / 2
            && self.unsent_limit.is_none_or(|limit| sending.unsent() < limit)
    }

    /// Reports what has arrived since the last call.
    pub(crate) fn update(&mut self, connection: &Connection, wakers: &mut Vec<Waker>) {
        let (is_at_end, is_broken) = (connection.receiving.is_at_end(), connection.broken().is_some());
        let is_open = connection.is_open() || self.was_open;
        if is_open != self.was_open || is_at_end != self.was_at_end || is_broken != self.was_broken {
            wakers.extend(self.watch.as_ref().map(|it| it.change.clone()));
        } else if connection.receiving.next() != self.received {
            wakers.extend(self.watch.as_ref().map(|it| it.input.clone()));
        }
        if self.awaits_room && is_open && self.has_room(connection) {
            self.awaits_room = false;
            wakers.extend(self.watch.as_ref().map(|it| it.output.clone()));
        }
        if self.awaits_finish && connection.sending.is_finished() {
            self.awaits_finish = false;
            wakers.extend(self.watch.as_ref().map(|it| it.change.clone()));
        }
        (self.was_open, self.was_at_end, self.was_broken) = (is_open, is_at_end, is_broken);
        self.received = connection.receiving.next();
    }
}

#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) ends: Ends,
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) connection: Connection,
    /// Whether the connection's error was reported. As on Linux, that happens once: later calls see the end
    /// of the stream or a broken pipe.
    pub(crate) is_reported: bool,
    /// The number of handles. The queue of a listener counts as one.
    pub(crate) handles: u8,
    /// The listener, until the handshake is complete.
    pub(crate) parent: Option<u32>,
    /// The ephemeral port of an endpoint that connected. The socket of a process holds its port itself.
    pub(crate) binding: Option<BindingKey>,
    pub(crate) observed: Option<Box<Observed>>,
    pub(crate) readers: Waiters,
    pub(crate) writers: Waiters,
    /// The time of the earliest entry in the queue for the timer of this endpoint.
    pub(crate) queued: Option<u64>,
    /// The event that set the timer.
    pub(crate) cause: u64,
}

#[derive(Debug)]
pub(crate) struct Listening {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    pub(crate) binding: BindingKey,
    /// The options of a process's socket, which its connections inherit. Such a socket holds its port itself.
    pub(crate) settings: Option<Settings>,
    /// The maximum number of waiting connections, including incomplete handshakes.
    pub(crate) backlog: u32,
    /// The number of incomplete handshakes.
    pub(crate) handshakes: u32,
    /// The connections that wait to be accepted.
    pub(crate) complete: VecDeque<u32>,
    pub(crate) waiters: Waiters,
    /// Called for every connection.
    pub(crate) notifier: Option<Waker>,
}

impl Listening {
    pub(crate) fn new(
        node: NodeId,
        binding: BindingKey,
        backlog: u32,
        settings: Option<Settings>,
    ) -> Listening {
        let (port, complete, waiters) = (binding.name.number(), VecDeque::new(), Waiters::default());
        Listening { node, port, binding, settings, backlog, handshakes: 0, complete, waiters, notifier: None }
    }
}

/// Values in slots with generations.
pub(crate) struct Slots<T> {
    slots: Vec<(u32, Option<T>)>,
    free: Vec<u32>,
}

impl<T> Slots<T> {
    const fn new() -> Slots<T> {
        Slots { slots: Vec::new(), free: Vec::new() }
    }

    pub(crate) fn insert(&mut self, value: T) -> Key {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push((0, None));
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[index as usize];
        slot.1 = Some(value);
        Key { index, generation: slot.0 }
    }

    pub(crate) fn get(&mut self, index: u32) -> Option<&mut T> {
        self.slots.get_mut(index as usize)?.1.as_mut()
    }

    /// Returns the value of a key; `None` if it was removed.
    pub(crate) fn at(&mut self, key: Key) -> Option<&mut T> {
        self.slots.get_mut(key.index as usize).filter(|slot| slot.0 == key.generation)?.1.as_mut()
    }

    pub(crate) fn peek(&self, index: u32) -> Option<&T> {
        self.slots.get(index as usize)?.1.as_ref()
    }

    pub(crate) fn generation(&self, index: u32) -> Option<u32> {
        self.slots.get(index as usize).map(|slot| slot.0)
    }

    pub(crate) fn holds(&self, key: Key) -> bool {
        self.slots.get(key.index as usize).is_some_and(|slot| slot.0 == key.generation && slot.1.is_some())
    }

    /// Makes all keys of a value invalid, but keeps the value.
    pub(crate) fn revoke_keys(&mut self, index: u32) {
        if let Some(slot) = self.slots.get_mut(index as usize) {
            slot.0 = slot.0.wrapping_add(1);
        }
    }

    pub(crate) fn remove(&mut self, index: u32) -> Option<T> {
        let slot = self.slots.get_mut(index as usize)?;
        let value = slot.1.take()?;
        slot.0 = slot.0.wrapping_add(1);
        self.free.push(index);
        Some(value)
    }

    /// Returns the slots whose value fulfils `pick`, in order.
    pub(crate) fn indices(&self, pick: impl Fn(&T) -> bool) -> Vec<u32> {
        let picked = |&index: &u32| self.slots[index as usize].1.as_ref().is_some_and(&pick);
        (0..self.slots.len() as u32).filter(picked).collect()
    }
}

pub(crate) struct Streams {
    pub(crate) endpoints: Slots<Endpoint>,
    pub(crate) listeners: Slots<Listening>,
    /// The slot of each connection. It must not be iterated over, because the order is not deterministic.
    pub(crate) ends: FxHashMap<Ends, u32>,
    /// The random stream of each direction between two nodes.
    pub(crate) chance: FxHashMap<(NodeId, NodeId), StreamId>,
    pub(crate) time_waits: TimeWaits,
    /// The ARP cache: contains `(node, peer)` if the node has resolved the peer's hardware address.
    pub(crate) neighbours: BTreeSet<(NodeId, NodeId)>,
    /// The number of endpoints created so far.
    pub(crate) made: u64,
}

impl Streams {
    pub(crate) const fn new() -> Streams {
        Streams {
            endpoints: Slots::new(),
            listeners: Slots::new(),
            ends: FxHashMap::with_hasher(FxBuildHasher),
            chance: FxHashMap::with_hasher(FxBuildHasher),
            time_waits: TimeWaits::new(),
            neighbours: BTreeSet::new(),
            made: 0,
        }
    }

    /// Returns the initial sequence number of a new endpoint. Each has its own range of 2⁴⁰, so that segments
    /// of an earlier connection cannot be mistaken for those of a later one. (RFC 6528 uses a clock for
    /// this.)
    pub(crate) fn first_number(&mut self) -> u64 {
        self.made += 1;
        self.made << 40
    }

    /// Ends a world. Generations are kept, so that handles of an earlier world match nothing. Returns the
    /// wakers, for the caller to drop while no borrow is held.
    #[must_use = "wakers must be dropped while no borrow is held"]
    pub(crate) fn reset(&mut self) -> Vec<Waker> {
        let mut wakers = Vec::new();
        for index in self.endpoints.indices(|_| true).into_iter().rev() {
            if let Some(mut endpoint) = self.endpoints.remove(index) {
                endpoint.readers.drain_into(&mut wakers);
                endpoint.writers.drain_into(&mut wakers);
            }
        }
        for index in self.listeners.indices(|_| true).into_iter().rev() {
            if let Some(mut listening) = self.listeners.remove(index) {
                listening.waiters.drain_into(&mut wakers);
            }
        }
        // Slots must be assigned in the same order in every run, whatever ran before on this thread.
        self.endpoints.free.sort_unstable_by(|a, b| b.cmp(a));
        self.listeners.free.sort_unstable_by(|a, b| b.cmp(a));
        self.ends.clear();
        self.chance.clear();
        self.time_waits = TimeWaits::new();
        self.neighbours.clear();
        self.made = 0;
        wakers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::network::{Binding, Bindings, Protocol, Role};

    #[test]
    fn ends_have_separate_sequence_numbers_and_slots_are_reused_in_order() {
        let mut streams = Streams::new();
        let (one, two) = (streams.first_number(), streams.first_number());
        assert_eq!(two - one, 1 << 40);
        let binding = Binding::exclusive([0; 4].into(), Role::Reserved);
        let binding = Bindings::new().add(Protocol::Stream.port(NodeId::WORLD, 7), binding);
        let listening = || Listening::new(NodeId::WORLD, binding, 1, None);
        let keys: Vec<Key> = (0..3).map(|_| streams.listeners.insert(listening())).collect();
        streams.listeners.remove(1);
        assert!(streams.reset().is_empty());
        assert!(keys.iter().all(|key| !streams.listeners.holds(*key)));
        let again: Vec<u32> = (0..3).map(|_| streams.listeners.insert(listening()).index).collect();
        assert_eq!((again, streams.first_number()), (vec![0, 1, 2], one));
    }
}
