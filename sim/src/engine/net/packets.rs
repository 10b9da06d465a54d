//! Datagrams that need the table of bindings: those with loopback addresses or options, and "port unreachable".

use std::net::SocketAddr;
use std::task::Waker;

use super::transmit::Loss;
use crate::NodeId;
use crate::engine::WorldState;
use crate::model::network::{Content, Packet, Protocol, ReceiveBuffer, Refusal, Role};

/// The receive queue's capacity in datagrams; further ones are dropped. Linux holds about 256 small ones by
/// default. This is larger because sending takes no virtual time, so a burst arrives at one instant.
pub(crate) const INBOX: usize = 4096;
/// The most bytes of a datagram that an ICMP message quotes.
const QUOTED: usize = 520;

impl WorldState {
    pub(crate) fn send_packet(&mut self, from: NodeId, to: NodeId, packet: Packet, bytes: &[u8]) {
        self.announce_send(from, to, bytes.len());
        let (label, size) = (self.net.datagram_label(), bytes.len() as u64);
        self.transmit_with(from, to, label, Content::Packet(packet), size, |buffer| {
            buffer.extend_from_slice(bytes)
        });
    }

    /// Returns the slot of the port of a node that receives at `local` from `remote`. A connected one comes first.
    fn receiving_port(&self, node: NodeId, local: SocketAddr, remote: SocketAddr, flow: u64) -> Option<u32> {
        let rank = |role| match role {
            Role::Datagrams(slot) => {
                self.net.ports.peer(slot).map_or(Some(0), |peer| (peer == remote).then_some(1))
            }
            _ => None,
        };
        match self.net.bindings.receiver(
            Protocol::Datagram.port(node, local.port()),
            local.ip(),
            flow,
            rank,
        )? {
            Role::Datagrams(slot) => Some(slot),
            _ => None,
        }
    }

    /// Returns the slot of the socket that has sent a datagram, if it is connected or has a queue of errors.
    fn informed_sender(&mut self, from: NodeId, to: NodeId, packet: Packet) -> Option<u32> {
        let source = self.address_of(from, packet.route.from, packet.source);
        let target = self.address_of(to, packet.route.to, packet.target);
        self.receiving_port(from, source, target, 0)
            .filter(|&slot| self.net.ports.peer(slot).is_some() || self.net.ports.at(slot).errors().is_some())
    }

    /// Puts a datagram into the inbox of its socket.
    #[inline(never)]
    pub(crate) fn packet_arrives(
        &mut self,
        index: u32,
        from: NodeId,
        to: NodeId,
        packet: Packet,
    ) -> Option<Waker> {
        let source = self.address_of(from, packet.route.from, packet.source);
        let target = self.address_of(to, packet.route.to, packet.target);
        let Some(slot) = self.receiving_port(to, target, source, self.flow(from, packet.source)) else {
            self.count_refusal(from, to, packet.target);
            self.count_empty_message(from, to);
            // A kernel answers with ICMP. Not every socket learns of it.
            if let Some(slot) = self.informed_sender(from, to, packet) {
                let room = self.net.ports.at(slot).errors().map_or(0, |_| QUOTED);
                let quoted = self.net.messages.get(index).payload.iter().take(room).copied().collect();
                let label = self.net.label("icmp", false);
                self.transmit(to, from, label, Content::Unreachable(packet), quoted);
            }
            self.drop_message(index, Loss::NoListener);
            return None;
        };
        let cost = ReceiveBuffer::cost(self.net.messages.get(index).payload.len());
        let port = self.net.ports.at(slot);
        match &mut port.buffer {
            None if port.inbox.len() < INBOX => {}
            Some(buffer) if buffer.used == 0 || buffer.used + cost <= buffer.capacity => {
                buffer.used += cost;
                self.wakers.push(buffer.watch.input.clone());
            }
            _ => {
                self.drop_message(index, Loss::InboxFull);
                return None;
            }
        }
        self.net.messages.enqueue(&mut port.inbox, index);
        port.waiters.take(&mut self.wakers)
    }

    /// Delivers "port unreachable" for a datagram that `from` has sent.
    #[cold]
    pub(crate) fn refusal_arrives(
        &mut self,
        index: u32,
        from: NodeId,
        to: NodeId,
        packet: Packet,
    ) -> Option<Waker> {
        self.count_control_message(to, from);
        let bytes = self.net.messages.get(index).payload.to_vec();
        let target = self.address_of(to, packet.route.to, packet.target);
        self.net.messages.release(index);
        let slot = self.informed_sender(from, to, packet)?;
        let port = self.net.ports.at(slot);
        port.is_refused = true;
        if let Some(errors) = port.errors().filter(|errors| errors.len() < INBOX) {
            errors.push_back(Refusal { target, bytes });
        }
        if let Some(buffer) = &port.buffer {
            self.wakers.push(buffer.watch.change.clone());
        }
        port.waiters.take(&mut self.wakers)
    }
}
