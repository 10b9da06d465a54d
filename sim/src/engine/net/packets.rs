//! Delivers the datagrams whose socket must be looked up by address: loopback, multicast and broadcast ones, and those with
//! options. It also answers a datagram to a closed port with "port unreachable".

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::Waker;

use super::transmit::Loss;
use crate::NodeId;
use crate::engine::WorldState;
use crate::model::network::{Content, Membership, Packet, Port, Protocol, ReceiveBuffer, Refusal, Role};

/// The receive queue's capacity in datagrams; further ones are dropped. Linux holds about 256 small ones by
/// default. This is larger because sending takes no virtual time, so a burst arrives at one instant.
pub(crate) const INBOX: usize = 4096;
/// The most bytes of a datagram that an ICMP message quotes.
const QUOTED: usize = 520;
/// The multicast groups of which every host is a member.
const ALL_HOSTS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(224, 0, 0, 1)), IpAddr::V6(Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1))];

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
        if packet.route.to.is_group() {
            return self.group_packet_arrives(index, from, to, packet);
        }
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
        self.enqueue_packet(index, slot)
    }

    /// Returns the slots of all ports of `to` that receive a datagram to a group.
    fn members(&mut self, from: NodeId, to: NodeId, packet: Packet) -> Vec<u32> {
        let source = self.address_of(from, packet.route.from, packet.source);
        let group = self.address_of(to, packet.route.to, 0).ip();
        let bound = self.net.bindings.of(Protocol::Datagram.port(to, packet.target));
        let slots = bound.filter(|it| it.scope.covers(group)).filter_map(|it| match it.role {
            Role::Datagrams(slot) => {
                self.net.ports.peer(slot).is_none_or(|peer| peer == source).then_some(slot)
            }
            _ => None,
        });
        let mut slots = Vec::from_iter(slots);
        if group.is_multicast() && !slots.is_empty() {
            let wanted = Membership { group, is_on_loopback: source.ip().is_loopback() };
            let has_joined =
                |port: &Port| port.buffer.as_ref().is_some_and(|it| it.memberships.contains(&wanted));
            let takes_all = |port: &Port| {
                port.buffer.as_ref().is_none_or(|it| it.takes_all_groups[usize::from(group.is_ipv6())])
            };
            let ports = &mut self.net.ports;
            let is_member = ALL_HOSTS.contains(&group)
                || ports
                    .of_node(to)
                    .into_iter()
                    .any(|key| ports.get(key).is_some_and(|port| has_joined(port)));
            slots.retain(|slot| {
                let port = self.net.ports.at(*slot);
                has_joined(port) || is_member && takes_all(port)
            });
        }
        slots
    }

    /// Sends the copy of a datagram to a group that is for one node, if that has a socket for it.
    pub(crate) fn send_to_member(&mut self, from: NodeId, to: NodeId, packet: Packet, bytes: &[u8]) {
        if !self.members(from, to, packet).is_empty() {
            self.send_packet(from, to, packet, bytes);
        }
    }

    /// Gives each socket of a group a copy. No error is sent back.
    #[cold]
    fn group_packet_arrives(
        &mut self,
        index: u32,
        from: NodeId,
        to: NodeId,
        packet: Packet,
    ) -> Option<Waker> {
        let mut slots = self.members(from, to, packet);
        let Some(last) = slots.pop() else {
            self.drop_message(index, Loss::NoListener);
            return None;
        };
        for slot in slots {
            let original = self.net.messages.get(index);
            let (header, bytes) = (original.header, original.payload.to_vec());
            let (copy, payload) = self.net.messages.add(header);
            payload.extend_from_slice(&bytes);
            let waker = self.enqueue_packet(copy, slot);
            self.wakers.extend(waker);
        }
        self.enqueue_packet(index, last)
    }

    fn enqueue_packet(&mut self, index: u32, slot: u32) -> Option<Waker> {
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
