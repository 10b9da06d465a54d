//! Parses the addresses given on the command line, and finds free ports on the host.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};

use stormglass_base::rsm::ServerId;
use stormglass_harness::internal::CommandError;
use stormglass_sim::net::Target;

/// Parses `host:port`. The port must not be 0: clients have to know it.
pub fn address(text: &str) -> Result<String, String> {
    match Target::from(text) {
        Target::Address(address) if address.port() > 0 => Ok(text.to_owned()),
        Target::Name(_, 1..) => Ok(text.to_owned()),
        _ => Err(format!("'{text}' is not an address: write host:port, as 127.0.0.1:7000")),
    }
}

/// The addresses of one group, for a flag that is repeated for each group.
#[derive(Clone)]
pub struct Group(Vec<String>);

/// Parses `host:port,host:port,…`.
pub fn group(text: &str) -> Result<Group, String> {
    text.split(',').map(address).collect::<Result<_, _>>().map(Group)
}

/// Returns the addresses, group by group.
pub fn by_group(groups: &[Group]) -> Vec<Vec<String>> {
    groups.iter().map(|group| group.0.clone()).collect()
}

/// Returns a port of this address that is free now.
pub fn free_port(ip: IpAddr) -> io::Result<SocketAddr> {
    reserve_port(ip)?.local_addr()
}

/// Takes a free port, until the listener is dropped. It lies below the ports that the system gives to
/// outgoing connections: a client that calls the port of a dead server could be given that very port, and be
/// connected to itself.
pub fn reserve_port(ip: IpAddr) -> io::Result<TcpListener> {
    let first = std::process::id().wrapping_mul(61);
    let ports = (0..12_000).map(|step| 20_000 + (first.wrapping_add(step) % 12_000) as u16);
    let mut failed = None;
    for port in ports {
        match TcpListener::bind((ip, port)) {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => failed = Some(error),
            Err(error) => return Err(error),
        }
    }
    Err(failed.unwrap_or_else(|| io::ErrorKind::AddrInUse.into()))
}

/// Returns the addresses by number; neither may occur twice.
pub fn addresses(peers: &[(ServerId, String)]) -> Result<BTreeMap<ServerId, String>, CommandError> {
    let addresses: BTreeMap<ServerId, String> = peers.iter().cloned().collect();
    if addresses.len() < peers.len() {
        return Err(CommandError::usage("--peers: it names a server twice"));
    }
    let mut known = BTreeSet::new();
    if let Some(twice) = addresses.values().find(|address| !known.insert(address.as_str())) {
        return Err(CommandError::usage(format!("--peers: two servers have the address {twice}")));
    }
    Ok(addresses)
}

/// Parses the number and the address of a server: `1=host:port`.
pub fn peer(text: &str) -> Result<(ServerId, String), String> {
    let wrong = || format!("'{text}' is not a server: write ID=host:port, as 1=127.0.0.1:7001");
    let (id, at) = text.split_once('=').ok_or_else(wrong)?;
    Ok((id.parse().map_err(|_| wrong())?, address(at)?))
}
