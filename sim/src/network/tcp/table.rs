//! The connection endpoints and listeners of a world.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::task::Waker;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::connection::Connection;
use crate::NodeId;
use crate::network::Waiters;
use crate::random::StreamId;

/// A slot and its generation, which a handle holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) index: u32,
    pub(crate) generation: u32,
}

/// The four-tuple of an endpoint: this node and port, and the peer's node and port.
pub(crate) type Ends = (NodeId, u16, NodeId, u16);

#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(crate) node: NodeId,
    pub(crate) peer: NodeId,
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
    /// Whether this endpoint connected, and so occupies an ephemeral port.
    pub(crate) owns_port: bool,
    pub(crate) readers: Waiters,
    pub(crate) writers: Waiters,
    /// The time of the earliest entry in the queue for the timer of this endpoint.
    pub(crate) queued: Option<u64>,
    /// The event that set the timer.
    pub(crate) cause: u64,
}

impl Endpoint {
    pub(crate) fn ends(&self) -> Ends {
        (self.node, self.local.port(), self.peer, self.remote.port())
    }
}

#[derive(Debug)]
pub(crate) struct Listening {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    /// Whether the port is at a loopback address, which only its own node reaches.
    pub(crate) is_loopback: bool,
    /// The maximum number of waiting connections, including incomplete handshakes.
    pub(crate) backlog: u32,
    /// The number of incomplete handshakes.
    pub(crate) handshakes: u32,
    /// The connections that wait to be accepted.
    pub(crate) complete: VecDeque<u32>,
    pub(crate) waiters: Waiters,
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

    pub(crate) fn peek(&self, index: u32) -> Option<&T> {
        self.slots.get(index as usize)?.1.as_ref()
    }

    pub(crate) fn generation(&self, index: u32) -> Option<u32> {
        self.slots.get(index as usize).map(|slot| slot.0)
    }

    pub(crate) fn holds(&self, key: Key) -> bool {
        self.slots.get(key.index as usize).is_some_and(|slot| slot.0 == key.generation && slot.1.is_some())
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

/// The marker of a port that an outgoing connection uses, so that nothing listens on it.
pub(crate) const NO_LISTENER: u32 = u32::MAX;

pub(crate) struct Streams {
    pub(crate) endpoints: Slots<Endpoint>,
    pub(crate) listeners: Slots<Listening>,
    /// The slot of each connection. It must not be iterated over, because the order is not deterministic.
    pub(crate) ends: FxHashMap<Ends, u32>,
    /// The random stream of each direction between two nodes.
    pub(crate) chance: FxHashMap<(NodeId, NodeId), StreamId>,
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
        self.made = 0;
        wakers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_have_separate_sequence_numbers_and_slots_are_reused_in_order() {
        let mut streams = Streams::new();
        let (one, two) = (streams.first_number(), streams.first_number());
        assert_eq!(two - one, 1 << 40);
        let listening = || Listening {
            node: NodeId::WORLD,
            port: 7,
            is_loopback: false,
            backlog: 1,
            handshakes: 0,
            complete: VecDeque::new(),
            waiters: Waiters::default(),
        };
        let keys: Vec<Key> = (0..3).map(|_| streams.listeners.insert(listening())).collect();
        streams.listeners.remove(1);
        assert!(streams.reset().is_empty());
        assert!(keys.iter().all(|key| !streams.listeners.holds(*key)));
        let again: Vec<u32> = (0..3).map(|_| streams.listeners.insert(listening()).index).collect();
        assert_eq!((again, streams.first_number()), (vec![0, 1, 2], one));
    }
}
