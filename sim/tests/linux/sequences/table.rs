//! The descriptors of a sequence, and the calls that take any of them.

use std::rc::Rc;

use libc::*;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::calls::{Answer, Fd, Poller};
use crate::sockets::socket::{Address, Socket};

const SLOTS: usize = 5;

/// Describes a call: its name, its arguments and its result.
macro_rules! said {
    ($name:literal, $arguments:expr, $result:expr) => {
        Some(format!("{} {:?} -> {:?}", $name, $arguments, $result))
    };
}
pub(super) use said;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    File,
    Folder,
    Pipe,
    Counter,
    Local,
    Tcp,
    Udp,
}

#[derive(Clone)]
pub(super) struct Slot {
    pub(super) index: usize,
    pub(super) kind: Kind,
    pub(super) file: Rc<Socket>,
    /// The address that it keeps as long as it is open.
    pub(super) address: Option<Address>,
}

impl Slot {
    pub(super) fn is_local(&self, kind: c_int) -> bool {
        self.kind == Kind::Local && self.file.get(SOL_SOCKET, SO_TYPE) == Ok(vec![kind])
    }

    /// Versions of Linux differ in whether a datagram without a destination is an edge, and in whether closing with an empty
    /// message unread is a reset.
    pub(super) fn may_send(&self, length: usize) -> bool {
        if self.is_local(SOCK_DGRAM) {
            self.file.peer().is_ok()
        } else {
            length > 0 || !self.is_local(SOCK_SEQPACKET)
        }
    }
}

pub(super) struct Table {
    /// Whether TCP may shut down writing, or else be watched for edges. The delayed acknowledgement of a FIN is an edge.
    pub(super) half_closes: bool,
    random: ChaCha8Rng,
    pub(super) slots: [Option<Slot>; SLOTS],
    poller: Poller,
    /// Sockets to which others may still send. No other program must get their ports.
    pub(super) kept: Vec<Fd>,
}

impl Table {
    pub(super) fn new(seed: u64) -> Table {
        Table {
            half_closes: seed.is_multiple_of(2),
            random: ChaCha8Rng::seed_from_u64(seed),
            slots: Default::default(),
            poller: Poller::new(),
            kept: Vec::new(),
        }
    }

    pub(super) fn below(&mut self, end: usize) -> usize {
        self.random.next_u32() as usize % end
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// Returns letters that differ from call to call.
    pub(super) fn text(&mut self, length: usize) -> String {
        let first = self.below(26);
        let letters: String = ('a'..='z').cycle().skip(first).take(23).collect();
        letters.repeat(length / 23 + 1)[..length].to_owned()
    }

    pub(super) fn slot(&mut self) -> Option<Slot> {
        let index = self.below(SLOTS);
        self.slots[index].clone()
    }

    /// Returns the indices of `N` free slots; `None` if fewer are free.
    pub(super) fn free<const N: usize>(&self) -> Option<[usize; N]> {
        (0..SLOTS).filter(|&index| self.slots[index].is_none()).take(N).collect::<Vec<_>>().try_into().ok()
    }

    pub(super) fn put(&mut self, index: usize, kind: Kind, file: Fd, address: Option<Address>) {
        self.slots[index] = Some(Slot { index, kind, file: Rc::new(Socket(file).nonblocking()), address });
    }
}

/// Shortens what was read to its length, its start and a checksum.
pub(super) fn brief(read: Answer<String>) -> Answer<String> {
    let sum =
        |text: &str| text.bytes().fold(0_u16, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    read.map(|text| format!("{} {} {:x}", text.len(), text.chars().take(4).collect::<String>(), sum(&text)))
}

pub(super) fn any(table: &mut Table) -> Option<String> {
    let slot = table.slot()?;
    let Slot { index, kind, file, address } = slot.clone();
    // How much a socket takes depends on the settings of the machine, and how much a pipe takes on the size of a page.
    let can_fill = kind == Kind::File || (kind == Kind::Pipe && crate::pipes::has_small_pages());
    let length =
        table.pick(if can_fill { &[0, 1, 7, 3000, 4096, 5000, 30_000, 70_000] } else { &[0, 1, 8, 8, 300] });
    match table.below(12) {
        0..4 => said!("read", (index, length), brief(file.read(length))),
        // Versions of Linux differ in what they do with more than a number.
        4..8 if kind == Kind::Counter => {
            let added = table.pick(&[0, 1, 2, u64::MAX - 2]);
            said!("add", (index, added), file.write(added.to_ne_bytes()))
        }
        4..8 if !slot.may_send(length) => None,
        4..8 => said!("write", (index, length), file.write(table.text(length))),
        8 => said!("unread", index, file.unread()),
        9 => {
            let [copy] = table.free()?;
            table.put(copy, kind, file.duplicate(), address);
            said!("duplicate", index, copy)
        }
        _ => said!("close", index, table.slots[index].take().is_some()),
    }
}

pub(super) fn events(table: &mut Table) -> Option<String> {
    match table.below(7) {
        0 | 1 => said!(
            "poll",
            (),
            table.slots.each_ref().map(|slot| slot.as_ref().map_or("-".to_owned(), |it| it.file.events()))
        ),
        2..4 => said!("epoll_wait", (), table.poller.take(0)),
        _ => {
            let Slot { index, kind, file, .. } = table.slot()?;
            let operation =
                table.pick(&[EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLL_CTL_DEL]);
            let wanted =
                table.pick(&[0, EPOLLIN, EPOLLOUT, EPOLLIN | EPOLLRDHUP, EPOLLIN | EPOLLOUT | EPOLLRDHUP]);
            let edge = if kind == Kind::Tcp && table.half_closes { 0 } else { EPOLLET };
            let wanted = wanted | table.pick(&[0, edge, edge, EPOLLONESHOT]);
            said!(
                "epoll_ctl",
                (index, operation, format!("{wanted:x}")),
                table.poller.control(operation, &file, wanted, index)
            )
        }
    }
}
