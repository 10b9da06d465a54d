//! TCP segments and UDP datagrams as the IP packets that a real network would carry.

use std::net::{IpAddr, SocketAddr};

use crate::engine::WorldState;
use crate::model::network::{Content, Message, Route, tcp};

const TCP: u8 = 6;
const UDP: u8 = 17;

/// The most data in one TCP packet. A longer segment is divided, since the length of a packet has 16 bits.
const MAX_DATA: usize = 65_000;

/// The window scale of every connection (RFC 7323).
const SCALE: u8 = 7;

impl WorldState {
    /// Writes a line `packet` with the bytes of a message in hexadecimal, if the trace is to have them.
    pub(crate) fn write_packets(&mut self, index: u32) {
        if !self.trace.as_ref().is_some_and(|trace| trace.has_packets) {
            return;
        }
        let Message { header, payload } = self.net.messages.get(index);
        let ends = |route: Route, source, target| Ends {
            from: self.address_of(header.from, route.from, source),
            to: self.address_of(header.to, route.to, target),
        };
        let packets = match (header.content, tcp::Header::decode(payload)) {
            (Content::Datagram { source, target }, _) => {
                vec![ends(Route::PUBLIC, source, target).udp(payload)]
            }
            (Content::Packet(it), _) => vec![ends(it.route, it.source, it.target).udp(payload)],
            (Content::Segment(route), Some(it)) => {
                ends(route, it.source, it.target).tcp(it, &payload[tcp::HEADER..])
            }
            _ => return,
        };
        let sender = header.from;
        for packet in packets {
            let digits = packet.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            let hex: String = digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect();
            self.annotate("packet", sender, |line| _ = line.text("hex", &hex));
        }
    }
}

#[derive(Clone, Copy)]
struct Ends {
    from: SocketAddr,
    to: SocketAddr,
}

impl Ends {
    fn udp(self, data: &[u8]) -> Vec<u8> {
        self.packet(UDP, 6, &[&(8 + data.len() as u16).to_be_bytes(), &[0; 2], data])
    }

    fn tcp(self, header: tcp::Header, data: &[u8]) -> Vec<Vec<u8>> {
        let bit = |flag, real: u8| if header.has(flag) { real } else { 0 };
        let push = if data.is_empty() { 0 } else { 8 };
        let flags = bit(tcp::FIN, 1) | bit(tcp::SYN, 2) | bit(tcp::RST, 4) | push | bit(tcp::ACK, 16);
        let (options, window): (&[u8], u32) = match header.has(tcp::SYN) {
            true => (&[1, 3, 3, SCALE], header.window),
            false => (&[], header.window.div_ceil(1 << SCALE)),
        };
        let part = |offset: usize| {
            let fields: [&[u8]; 7] = [
                &((header.seq + offset as u64) as u32).to_be_bytes(),
                &(header.ack as u32).to_be_bytes(),
                &[(5 + options.len() as u8 / 4) << 4, flags],
                &u16::try_from(window).unwrap_or(u16::MAX).to_be_bytes(),
                // The checksum and the urgent pointer.
                &[0; 4],
                options,
                &data[offset..data.len().min(offset + MAX_DATA)],
            ];
            self.packet(TCP, 16, &fields)
        };
        (0..data.len().max(1)).step_by(MAX_DATA).map(part).collect()
    }

    /// Returns an IP header, the ports and these fields, with the checksum at the offset `sum_at` after the IP header.
    fn packet(self, protocol: u8, sum_at: usize, fields: &[&[u8]]) -> Vec<u8> {
        const HOPS: u8 = 64;
        let is_v4 = self.from.is_ipv4() && self.to.is_ipv4();
        let octets = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) if is_v4 => ip.octets().to_vec(),
            IpAddr::V4(ip) => ip.to_ipv6_mapped().octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        let addresses = [self.from, self.to].map(octets).concat();
        let mut body =
            [&self.from.port().to_be_bytes()[..], &self.to.port().to_be_bytes(), &fields.concat()].concat();
        let length = (body.len() as u16).to_be_bytes();
        let sum = checksum(&[&addresses[..], &[0, protocol], &length, &body].concat());
        body[sum_at..sum_at + 2].copy_from_slice(&sum);
        if !is_v4 {
            return [&[0x60, 0, 0, 0][..], &length, &[protocol, HOPS], &addresses, &body].concat();
        }
        let total = ((20 + body.len()) as u16).to_be_bytes();
        // Version 4 without options, no id, "don't fragment".
        let start = [&[0x45, 0][..], &total, &[0, 0, 0x40, 0, HOPS, protocol]].concat();
        [&start[..], &checksum(&[&start[..], &addresses].concat()), &addresses, &body].concat()
    }
}

/// Computes the Internet checksum (RFC 1071).
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let words = bytes.chunks(2).map(|pair| u16::from_be_bytes([pair[0], pair.get(1).copied().unwrap_or(0)]));
    let sum = words.fold(0_u16, |sum, word| {
        let (sum, carry) = sum.overflowing_add(word);
        sum + u16::from(carry)
    });
    (!sum).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_segment_becomes_packets_with_valid_headers() {
        let ends = Ends { from: "10.0.0.2:1".parse().unwrap(), to: "10.0.0.3:2".parse().unwrap() };
        let header =
            tcp::Header { source: 1, target: 2, flags: tcp::ACK, seq: 1 << 40, ..Default::default() };
        let packets = ends.tcp(header, &vec![7; MAX_DATA + 1]);
        assert_eq!(Vec::from_iter(packets.iter().map(Vec::len)), [40 + MAX_DATA, 41]);
        assert_eq!(packets[1][24..28], (MAX_DATA as u32).to_be_bytes());
        assert_eq!(checksum(&packets[1][..20]), [0, 0]);
    }
}
