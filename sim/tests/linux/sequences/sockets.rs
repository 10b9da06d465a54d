//! Calls for sockets. They reach only sockets of their own sequence.

use libc::*;

use super::table::{Kind, Slot, Table, brief, said};
use crate::sockets::socket::{Address, Socket};

/// Binds a socket to a free port, which it names explicitly: after binding port 0, Linux releases the port on disconnect.
fn bound(create: fn() -> Socket) -> Socket {
    let attempts = std::iter::repeat_with(|| (create().at("127.0.0.1").name(), create())).take(100);
    attempts.filter_map(|(free, socket)| socket.bind(&free).ok().map(|_| socket)).next().expect("a free port")
}

/// Without Nagle's algorithm, nothing waits for a delayed acknowledgement.
fn prompt() -> Socket {
    Socket::tcp().with(IPPROTO_TCP, TCP_NODELAY, 1)
}

/// Sends the acknowledgements that Linux would delay, so that their time does not matter.
pub(super) fn acknowledge(table: &Table) {
    for slot in table.slots.iter().flatten().filter(|slot| slot.kind == Kind::Tcp) {
        slot.file.set(IPPROTO_TCP, TCP_QUICKACK, 1).unwrap();
    }
}

pub(super) fn tcp(table: &mut Table) -> Option<String> {
    let [index] = table.free()?;
    match table.below(5) {
        0 => {
            table.put(index, Kind::Tcp, prompt().0, None);
            said!("tcp", (), index)
        }
        1 => {
            let (socket, listens) = (bound(prompt), table.below(4) > 0);
            let (address, socket) = (socket.name(), if listens { socket.listening() } else { socket });
            table.put(index, Kind::Tcp, socket.0, Some(address));
            said!("bound tcp", listens, index)
        }
        _ => {
            let indices: [usize; 2] = table.free()?;
            for (index, end) in indices.into_iter().zip(Socket::tcp_pair()) {
                table.put(index, Kind::Tcp, end.with(IPPROTO_TCP, TCP_NODELAY, 1).0, None);
            }
            said!("tcp pair", (), indices)
        }
    }
}

pub(super) fn udp(table: &mut Table) -> Option<String> {
    let ([index], socket) = (table.free()?, bound(Socket::udp));
    let address = socket.name();
    table.kept.push(socket.duplicate());
    table.put(index, Kind::Udp, socket.0, Some(address));
    said!("udp", (), index)
}

pub(super) fn local(table: &mut Table) -> Option<String> {
    let kind = table.pick(&[SOCK_STREAM, SOCK_STREAM, SOCK_DGRAM, SOCK_DGRAM, SOCK_SEQPACKET]);
    if table.below(2) == 0 {
        let indices: [usize; 2] = table.free()?;
        indices
            .into_iter()
            .zip(Socket::local_pair(kind))
            .for_each(|(index, end)| table.put(index, Kind::Local, end.0, None));
        return said!("local pair", kind, indices);
    }
    let ([index], socket, name) = (table.free()?, Socket::new(AF_UNIX, kind), table.below(20));
    let address =
        Some(Address::local(&format!("socket{name}"))).filter(|it| name < 14 && socket.bind(it).is_ok());
    let listens = name < 9 && socket.listen(1).is_ok();
    table.put(index, Kind::Local, socket.0, address.clone());
    said!("local", (kind, address, listens), index)
}

/// Draws another socket of the same kind that has an address.
fn target(table: &mut Table, own: &Slot) -> Option<(usize, Address)> {
    let other = table.slot().filter(|other| other.kind == own.kind && other.address != own.address)?;
    Some((other.index, other.address?))
}

pub(super) fn connection(table: &mut Table) -> Option<String> {
    let slot = table.slot()?;
    let Slot { index, kind, file, .. } = slot.clone();
    match table.below(16) {
        // Versions of Linux differ in whether a socket that has listened can connect.
        0..8 if kind != Kind::Tcp || slot.address.is_none() => {
            let (other, address) = target(table, &slot)?;
            said!("connect", (index, other), file.connect(&address))
        }
        8..11 => {
            let [new] = table.free()?;
            said!(
                "accept",
                (index, new),
                file.accept().map(|accepted| table.put(new, kind, accepted.0, None))
            )
        }
        11 => {
            let how = table.pick(&[SHUT_RD, SHUT_WR, SHUT_WR, SHUT_RDWR]);
            // They also differ in the error of a datagram that has both no peer and no open direction.
            let only_reading = slot.is_local(SOCK_DGRAM) || (kind == Kind::Tcp && !table.half_closes);
            let how = if only_reading { SHUT_RD } else { how };
            said!("shutdown", (index, how), file.shutdown(how))
        }
        12 => said!("peer", index, file.peer()),
        13 => said!("error", index, file.get(SOL_SOCKET, SO_ERROR)),
        14 if table.below(2) == 0 => {
            said!("linger for no time", index, file.set(SOL_SOCKET, SO_LINGER, [1, 0]))
        }
        15 if kind != Kind::Tcp => said!("disconnect", index, file.connect(&Address::unspecified())),
        _ => None,
    }
}

pub(super) fn message(table: &mut Table) -> Option<String> {
    let (slot, length) = (table.slot()?, table.pick(&[0, 1, 5, 300]));
    let Slot { index, file, .. } = slot.clone();
    match table.below(4) {
        0 if slot.may_send(length) => said!("send", (index, length), file.send(table.text(length), 0)),
        0 | 1 if length > 0 || !slot.is_local(SOCK_SEQPACKET) => {
            let (other, address) = target(table, &slot)?;
            said!("send to", (index, length, other), file.send_to(table.text(length), &address))
        }
        _ => {
            let flags = table.pick(&[0, 0, MSG_PEEK, MSG_TRUNC, MSG_WAITALL]);
            let message =
                file.message(length, 0, flags).map(|it| (it.count, brief(Ok(it.text)), it.from, it.flags));
            said!("receive", (index, length, flags), message)
        }
    }
}
