//! The name server of each node, for resolvers that do not read `/etc/hosts` (RFC 1035). It knows the nodes
//! and the names that move between them, and nothing else.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::NodeId;
use crate::engine::WorldState;
use crate::model::network::Packet;

pub(super) const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 53)), 53);

/// The address of Docker's name server, which configurations of proxies name.
pub(super) const OF_DOCKER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11)), 53);

const HEADER: usize = 12;
/// The types of records, and their class.
const A: u16 = 1;
const PTR: u16 = 12;
const AAAA: u16 = 28;
const INTERNET: u16 = 1;
/// The flags of an authoritative answer with recursion, and the code for a name that does not exist.
const ANSWER: u16 = 0x8580;
const NAME_ERROR: u16 = 3;
/// A compressed name that points to the question's.
const SAME_NAME: u16 = 0xc000 | HEADER as u16;
const SECONDS_TO_LIVE: u16 = 30;

/// Answers a datagram that a node has sent to [`ADDRESS`], unless it is malformed.
pub(super) fn serve(world: &mut WorldState, node: NodeId, packet: Packet, query: &[u8]) {
    let own = [("localhost", Ipv4Addr::LOCALHOST.into()), ("localhost", Ipv6Addr::LOCALHOST.into())];
    let movable = world.executables.movable_names.iter().map(|(name, node)| (&**name, world.ip_of(*node)));
    if let Some(answer) = answer(query, world.hosts().into_iter().chain(own).chain(movable)) {
        let back =
            Packet { route: packet.route.reversed(), source: packet.target, target: packet.source, ..packet };
        world.send_packet(node, node, back, &answer);
    }
}

fn encode(name: &str) -> Vec<u8> {
    name.split('.')
        .flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes()))
        .chain([0])
        .collect()
}

fn reverse_name(ip: IpAddr) -> String {
    let labels: Vec<String> = match ip {
        IpAddr::V4(ip) => ip.octets().iter().rev().map(u8::to_string).collect(),
        IpAddr::V6(ip) => {
            ip.octets().iter().rev().map(|byte| format!("{:x}.{:x}", byte & 15, byte >> 4)).collect()
        }
    };
    labels.join(".") + if ip.is_ipv4() { ".in-addr.arpa" } else { ".ip6.arpa" }
}

fn answer<'a>(query: &[u8], hosts: impl Iterator<Item = (&'a str, IpAddr)>) -> Option<Vec<u8>> {
    let rest = query.get(HEADER..)?;
    let name = &rest[..=rest.iter().position(|byte| *byte == 0)?];
    let question = rest.get(..name.len() + 4)?;
    let wanted = u16::from_be_bytes(*question[name.len()..].first_chunk()?);
    let is_asked = |text: &str| encode(text).eq_ignore_ascii_case(name);
    let record = |(host, ip)| match ip {
        IpAddr::V4(ip) if is_asked(host) => Some((A, ip.octets().to_vec())),
        IpAddr::V6(ip) if is_asked(host) => Some((AAAA, ip.octets().to_vec())),
        _ => is_asked(&reverse_name(ip)).then(|| (PTR, encode(host))),
    };
    let mut records: Vec<_> = hosts.filter_map(record).collect();
    let flags = if records.is_empty() { ANSWER | NAME_ERROR } else { ANSWER };
    records.retain(|(kind, _)| *kind == wanted);
    let header = [flags, 1, records.len() as u16, 0, 0].map(u16::to_be_bytes);
    let mut answer = [&query[..2], header.as_flattened(), question].concat();
    for (kind, data) in records {
        answer.extend(
            [SAME_NAME, kind, INTERNET, 0, SECONDS_TO_LIVE, data.len() as u16]
                .map(u16::to_be_bytes)
                .as_flattened(),
        );
        answer.extend(data);
    }
    Some(answer)
}
