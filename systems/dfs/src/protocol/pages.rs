//! Shared memory: each page has either one node that writes it, or any number that read it. After Li and Hudak, "Memory Coherence
//! in Shared Virtual Memory Systems" (TOCS 7(4), 1989): one manager knows who has which page.

use std::collections::BTreeMap;

use crate::bugs::{Bug, Bugs};
use crate::message::{Access, Cells, Fault, Grant, Restrict};

/// A page, as the manager knows it.
#[derive(Debug, Clone, Default)]
pub struct Page {
    /// What each node may do.
    holders: BTreeMap<u64, Access>,
    /// The content, when no node writes it.
    cells: Cells,
    /// The number of grants.
    grant: u64,
    /// The last grant: the node, the number of its request, and the reply. It is sent again if the request is repeated.
    last: Option<(u64, u64, Grant)>,
    /// For each node the number of its last request that was granted.
    served: BTreeMap<u64, u64>,
    is_confirmed: bool,
    bugs: Bugs,
}

impl Page {
    /// Creates an empty page that no node has.
    pub fn new(bugs: Bugs) -> Page {
        Page { is_confirmed: true, bugs, ..Page::default() }
    }

    /// Returns the reply to a request that is repeated. `Some(None)` if it is an old one, whose node no longer waits.
    pub fn repeated(&self, fault: &Fault) -> Option<Option<Grant>> {
        let is_served = self.served.get(&fault.node).is_some_and(|last| fault.number <= *last);
        let is_last = |(node, number, _): &&(u64, u64, Grant)| (*node, *number) == (fault.node, fault.number);
        is_served.then(|| self.last.as_ref().filter(is_last).map(|(_, _, grant)| grant.clone()))
    }

    /// Returns whether the last grant has arrived, so that the next request can be handled.
    pub fn is_free(&self) -> bool {
        self.is_confirmed || self.bugs.has(Bug::NeverConfirms)
    }

    /// Notes that a grant has arrived.
    pub fn confirm(&mut self, grant: u64) {
        self.is_confirmed |= grant == self.grant;
    }

    /// Returns what other nodes must be told before the access can be granted.
    pub fn restrictions(&self, fault: &Fault, page: u64) -> Vec<(u64, Restrict)> {
        let allowed = if fault.access == Access::Write { Access::None } else { Access::Read };
        let others = self.holders.iter().filter(|(node, access)| **node != fault.node && **access > allowed);
        others.map(|(node, _)| (*node, Restrict { page, grant: self.grant, access: allowed })).collect()
    }

    /// Notes that a node may do less from now on, with the content that it has written.
    pub fn restrict(&mut self, node: u64, access: Access, written: Option<Cells>) {
        self.holders.insert(node, access);
        if let Some(cells) = written {
            self.cells = cells;
        }
    }

    /// Grants an access.
    pub fn grant(&mut self, fault: &Fault) -> Grant {
        self.grant += 1;
        if fault.access == Access::Write || !self.bugs.has(Bug::ForgetsReaders) {
            self.holders.insert(fault.node, fault.access);
        }
        let grant = Grant { grant: self.grant, cells: self.cells.clone() };
        self.served.insert(fault.node, fault.number);
        (self.last, self.is_confirmed) = (Some((fault.node, fault.number, grant.clone())), false);
        grant
    }
}

/// A node's copy of a page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Copy {
    /// What the node may do with it.
    pub access: Access,
    /// The content.
    pub cells: Cells,
    /// The number of the last grant, and whether the node could write then.
    grant: u64,
    is_written: bool,
}

impl Copy {
    /// Takes over a granted page. Returns whether the grant is a new one.
    pub fn receive(&mut self, access: Access, Grant { grant, cells }: Grant) -> bool {
        let is_new = grant > self.grant;
        if is_new {
            *self = Copy { access, cells, grant, is_written: access == Access::Write };
        }
        is_new
    }

    /// Restricts the access for a later grant. Returns the content if the node could write.
    pub fn restrict(&mut self, Restrict { grant, access, .. }: &Restrict, bugs: Bugs) -> Option<Cells> {
        // A repeated message may arrive late, when the node has the page again.
        if self.grant > *grant && !bugs.has(Bug::IgnoresGrants) {
            return None;
        }
        self.access = self.access.min(*access);
        // Also if the message is repeated, because the reply was lost.
        self.is_written.then(|| self.cells.clone())
    }
}
