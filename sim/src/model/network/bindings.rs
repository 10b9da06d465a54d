//! The table of bound ports: which sockets may share a port, and which of them receives a message.

use std::net::IpAddr;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::{PortName, first_address};
use crate::NodeId;

/// The local addresses that a socket is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Scope {
    pub(crate) ip: IpAddr,
    /// Whether the wildcard address of IPv6 leaves out IPv4.
    pub(crate) is_v6_only: bool,
}

impl Scope {
    pub(crate) fn of(ip: IpAddr) -> Scope {
        Scope { ip, is_v6_only: false }
    }

    pub(crate) fn covers(self, ip: IpAddr) -> bool {
        match self.ip {
            // A node whose public address is one of IPv6 has no other that 0.0.0.0 could stand for.
            IpAddr::V4(own) if own.is_unspecified() => {
                let is_special = || ip.is_loopback() || ip.is_unspecified() || ip.is_multicast();
                ip.is_ipv4() || !(is_special() || first_address(ip).is_some())
            }
            IpAddr::V6(own) if own.is_unspecified() => ip.is_ipv6() || !self.is_v6_only,
            own => own == ip,
        }
    }

    fn overlaps(self, other: Scope) -> bool {
        self.covers(other.ip) || other.covers(self.ip)
    }

    /// Returns a rank: of the sockets that cover an address, one with the highest receives.
    pub(crate) fn precedence(self) -> u8 {
        if self.ip.is_unspecified() { u8::from(self.ip.is_ipv4()) } else { 2 }
    }
}

/// The options `SO_REUSEADDR` and `SO_REUSEPORT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reuse {
    pub(crate) address: bool,
    pub(crate) port: bool,
}

impl Reuse {
    pub(crate) const NONE: Reuse = Reuse { address: false, port: false };
}

/// What a bound socket does with its port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// A TCP socket that does not listen.
    Reserved,
    /// The TCP listener in this slot.
    Listener(u32),
    /// The port for calls in this slot.
    Calls(u32),
    /// The port for datagrams in this slot.
    Datagrams(u32),
}

/// A socket's claim to a port.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Binding {
    pub(crate) scope: Scope,
    pub(crate) reuse: Reuse,
    pub(crate) role: Role,
}

impl Binding {
    /// Returns a claim that shares its address with no other.
    pub(crate) fn exclusive(ip: IpAddr, role: Role) -> Binding {
        Binding { scope: Scope::of(ip), reuse: Reuse::NONE, role }
    }

    /// Returns whether this claim prevents a new one on the same port, by the rules of socket(7).
    pub(crate) fn excludes(&self, new: &Binding) -> bool {
        let listens = matches!(self.role, Role::Listener(_) | Role::Calls(_));
        let shares =
            (self.reuse.port && new.reuse.port) || (self.reuse.address && new.reuse.address && !listens);
        !shares && self.scope.overlaps(new.scope)
    }
}

/// Identifies a binding. It matches nothing once the binding is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BindingKey {
    pub(crate) name: PortName,
    serial: u64,
}

#[derive(Clone, Copy)]
struct Holder {
    serial: u64,
    binding: Binding,
}

/// The holders of a port, oldest first. There is usually one, which needs no allocation.
struct Holders {
    first: Holder,
    others: Vec<Holder>,
}

pub(crate) struct Bindings {
    /// It must not be iterated over, because the order is not deterministic.
    ports: FxHashMap<PortName, Holders>,
    /// The number of bindings made on this thread.
    made: u64,
}

impl Bindings {
    pub(crate) const fn new() -> Bindings {
        Bindings { ports: FxHashMap::with_hasher(FxBuildHasher), made: 0 }
    }

    fn holders(&self, name: PortName) -> impl Iterator<Item = &Holder> + Clone {
        self.ports.get(&name).into_iter().flat_map(|it| std::iter::once(&it.first).chain(&it.others))
    }

    /// Returns the bindings of a port, oldest first.
    pub(crate) fn of(&self, name: PortName) -> impl Iterator<Item = &Binding> + Clone {
        self.holders(name).map(|holder| &holder.binding)
    }

    pub(crate) fn is_bound(&self, name: PortName) -> bool {
        self.ports.contains_key(&name)
    }

    pub(crate) fn add(&mut self, name: PortName, binding: Binding) -> BindingKey {
        self.made += 1;
        let holder = Holder { serial: self.made, binding };
        match self.ports.get_mut(&name) {
            Some(holders) => holders.others.push(holder),
            None => _ = self.ports.insert(name, Holders { first: holder, others: Vec::new() }),
        }
        BindingKey { name, serial: self.made }
    }

    pub(crate) fn get(&mut self, key: BindingKey) -> Option<&mut Binding> {
        let Holders { first, others } = self.ports.get_mut(&key.name)?;
        std::iter::once(first).chain(others).find(|it| it.serial == key.serial).map(|it| &mut it.binding)
    }

    /// Returns whether another socket prevents this one from listening.
    pub(crate) fn is_contested(&self, key: BindingKey) -> bool {
        let Some(own) = self.holders(key.name).find(|it| it.serial == key.serial) else { return false };
        self.holders(key.name).any(|it| it.serial != key.serial && it.binding.excludes(&own.binding))
    }

    pub(crate) fn remove(&mut self, key: BindingKey) {
        let Some(holders) = self.ports.get_mut(&key.name) else { return };
        if holders.first.serial != key.serial {
            holders.others.retain(|it| it.serial != key.serial);
        } else if holders.others.is_empty() {
            self.ports.remove(&key.name);
        } else {
            holders.first = holders.others.remove(0);
        }
    }

    /// Removes the bindings of a node.
    pub(crate) fn remove_node(&mut self, node: NodeId) {
        self.ports.retain(|name, _| name.node() != node);
    }

    pub(crate) fn clear(&mut self) {
        self.ports.clear();
    }

    /// Returns the role of the socket that receives at `ip`. `rank` returns `None` for a role that does not receive
    /// the message; higher ranks come first. Among equal sockets with `SO_REUSEPORT`, the hash `flow` chooses;
    /// among others, the newest receives.
    pub(crate) fn receiver(
        &self,
        name: PortName,
        ip: IpAddr,
        flow: u64,
        rank: impl Fn(Role) -> Option<u8>,
    ) -> Option<Role> {
        let score =
            |it: &Binding| Some(rank(it.role).filter(|_| it.scope.covers(ip))? * 4 + it.scope.precedence());
        let holders = self.ports.get(&name)?;
        if holders.others.is_empty() {
            return score(&holders.first.binding).map(|_| holders.first.binding.role);
        }
        let newest = self.of(name).filter(|it| score(it).is_some()).max_by_key(|it| score(it))?;
        if !newest.reuse.port {
            return Some(newest.role);
        }
        let mut group = self.of(name).filter(|it| it.reuse.port && score(it) == score(newest));
        let size = group.clone().count() as u64;
        group.nth((flow % size) as usize).map(|it| it.role)
    }
}
