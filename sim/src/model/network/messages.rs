//! The messages that are in flight or wait for their receiver.

use super::{Buffer, Header, Message};
use crate::NodeId;

/// The end of a linked list of messages.
const NIL: u32 = u32::MAX;
/// The number of slots that keep their buffers, and the maximum size of each buffer.
const POOLED: u32 = 4096;
pub(crate) const POOLED_BYTES: usize = 4096;

/// A slab of messages. A message stays in its slot until its receiver has read it, and a free slot keeps the
/// buffer of its last payload, so that a message usually needs no allocation.
pub(crate) struct Messages {
    slots: Vec<Slot>,
    /// The first free slot.
    free: u32,
    /// For each node, the number of the event that sent the message which it has read last. It is empty without a trace.
    last_read: Vec<u64>,
}

struct Slot {
    message: Message,
    /// The next message of the same inbox, or the next free slot. [`NIL`] while the message is in flight.
    next: u32,
}

impl Slot {
    /// Pushes this slot, which has the given index, onto the free list.
    #[inline(always)]
    fn release(&mut self, index: u32, free: &mut u32) {
        self.next = std::mem::replace(free, index);
        let payload = &mut *self.message.payload;
        payload.clear();
        if payload.capacity() > POOLED_BYTES || index >= POOLED {
            *payload = Vec::new();
        }
    }
}

/// The messages that have arrived at a port, in the order of their arrival.
pub(crate) struct Inbox {
    first: u32,
    /// Has no meaning while the inbox is empty.
    last: u32,
    length: usize,
}

impl Inbox {
    pub(crate) const EMPTY: Inbox = Inbox { first: NIL, last: NIL, length: 0 };

    pub(crate) fn len(&self) -> usize {
        self.length
    }

    /// Removes the first message, whose successor is `next`.
    #[inline(always)]
    fn advance(&mut self, next: u32) {
        self.first = next;
        self.length -= 1;
    }
}

impl Messages {
    pub(crate) const fn new() -> Messages {
        Messages { slots: Vec::new(), free: NIL, last_read: Vec::new() }
    }

    /// Frees all slots. The free list is then in ascending order, so that a world does not depend on earlier
    /// ones.
    pub(crate) fn clear(&mut self) {
        self.free = NIL;
        self.last_read.clear();
        for (index, slot) in self.slots.iter_mut().enumerate().rev() {
            slot.release(index as u32, &mut self.free);
        }
    }

    #[inline]
    pub(crate) fn get(&self, index: u32) -> &Message {
        &self.slots[index as usize].message
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, index: u32) -> &mut Message {
        &mut self.slots[index as usize].message
    }

    /// Adds a message. Returns its index, and the empty buffer for its payload.
    #[inline(always)]
    pub(crate) fn add(&mut self, header: Header) -> (u32, &mut Buffer) {
        if self.free as usize >= self.slots.len() {
            self.add_slot();
        }
        let (index, slot) = (self.free, &mut self.slots[self.free as usize]);
        self.free = std::mem::replace(&mut slot.next, NIL);
        slot.message.header = header;
        (index, &mut slot.message.payload)
    }

    #[cold]
    fn add_slot(&mut self) {
        self.free = self.slots.len() as u32;
        self.slots
            .push(Slot { message: Message { header: Header::NONE, payload: Buffer::default() }, next: NIL });
    }

    /// Frees the slot of a message.
    #[inline]
    pub(crate) fn release(&mut self, index: u32) {
        self.slots[index as usize].release(index, &mut self.free);
    }

    /// Frees the slot of a message and returns its payload. The slot keeps `buffer`, which must be empty, instead.
    #[inline]
    pub(crate) fn exchange_payload(&mut self, index: u32, buffer: Buffer) -> Buffer {
        let slot = &mut self.slots[index as usize];
        note_read(&mut self.last_read, &slot.message.header);
        slot.next = std::mem::replace(&mut self.free, index);
        std::mem::replace(&mut slot.message.payload, buffer)
    }

    /// Returns an empty buffer: that of the next free slot.
    #[inline]
    pub(crate) fn buffer(&mut self) -> Vec<u8> {
        let slot = self.slots.get_mut(self.free as usize);
        slot.map_or_else(Vec::new, |slot| std::mem::take(&mut *slot.message.payload))
    }

    /// Appends a message to an inbox.
    #[inline]
    pub(crate) fn enqueue(&mut self, inbox: &mut Inbox, index: u32) {
        let last = std::mem::replace(&mut inbox.last, index);
        match inbox.length {
            0 => inbox.first = index,
            _ => self.slots[last as usize].next = index,
        }
        inbox.length += 1;
    }

    /// Returns the first message of an inbox.
    pub(crate) fn first(&self, inbox: &Inbox) -> Option<&Message> {
        self.slots.get(inbox.first as usize).map(|slot| &slot.message)
    }

    /// Removes the first message of an inbox. The caller releases it.
    #[inline]
    pub(crate) fn dequeue(&mut self, inbox: &mut Inbox) -> Option<u32> {
        let index = inbox.first;
        inbox.advance(self.slots.get(index as usize)?.next);
        Some(index)
    }

    /// Removes the first message of an inbox, passes it to `read`, and releases it.
    #[inline(always)]
    pub(crate) fn consume<T>(&mut self, inbox: &mut Inbox, read: impl FnOnce(&Message) -> T) -> Option<T> {
        let index = inbox.first;
        let slot = self.slots.get_mut(index as usize)?;
        inbox.advance(slot.next);
        note_read(&mut self.last_read, &slot.message.header);
        let result = read(&slot.message);
        slot.release(index, &mut self.free);
        Some(result)
    }

    /// Remembers from now on which datagram, request or reply a node has read last.
    pub(crate) fn watch_reads(&mut self, node: NodeId) {
        self.last_read.resize(self.last_read.len().max(node.index() + 1), 0);
    }

    /// Returns the number of the event that sent that message.
    pub(crate) fn last_read(&self, node: NodeId) -> Option<u64> {
        self.last_read.get(node.index()).copied().filter(|sent| *sent != 0)
    }
}

#[inline(always)]
fn note_read(last_read: &mut [u64], header: &Header) {
    if let Some(last) = last_read.get_mut(header.to.index()) {
        *last = header.sent;
    }
}
