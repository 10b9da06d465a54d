//! The clients of one server: their requests in order, and their watches (Hunt et al., section 4.4).

use std::collections::VecDeque;

use super::Server;
use crate::bugs::Bug;
use crate::message::{Item, Message, Op, Origin, Outcome, Request, Watches, Zxid};

/// A connection of a client.
#[derive(Debug, Default)]
pub(super) struct Connection {
    /// The first operation of the last request.
    request: Origin,
    /// The operations that are not done, and the first of them.
    ops: VecDeque<Op>,
    next: Origin,
    /// What the client does not know yet.
    items: Vec<Item>,
    /// The reply, in case that it is lost; `None` until the request is done.
    reply: Option<Vec<Item>>,
    watches: Watches,
    /// Whether the client was heard since the leader was told so.
    pub(super) is_live: bool,
}

impl Server {
    /// Begins to execute a request, or repeats the reply to it.
    pub(crate) fn request(&mut self, request: Request) {
        let Request { origin, opening, ops } = request;
        let known = self.connections.get(&origin.session).map(|connection| connection.next);
        let written = self.history.tree.sessions.get(&origin.session).map(|(_, last)| *last);
        if let Some((seen, watches)) = opening
            && known.max(written).is_none_or(|last| origin.connection > last.connection)
            && self.is_serving
            && (seen <= self.history.applied || self.bugs.has(Bug::GoesBack))
        {
            self.close(origin.session);
            let next = Origin { xid: 0, ..origin };
            self.connections
                .insert(origin.session, Connection { request: next, next, watches, ..Connection::default() });
            self.notify_clients();
        }
        let connection = self.connections.get_mut(&origin.session);
        match connection.filter(|own| own.next.connection == origin.connection && own.request <= origin) {
            None => self.effects.replies.push((origin, None)),
            Some(connection) if connection.request == origin => {
                connection.is_live = true;
                self.effects.replies.extend(connection.reply.clone().map(|reply| (origin, Some(reply))));
            }
            Some(connection) => {
                (connection.request, connection.next, connection.ops) = (origin, origin, ops.into());
                (connection.reply, connection.is_live) = (None, true);
                self.forward(Some(origin.session));
                self.proceed();
            }
        }
    }

    /// Sends the leader the writes that are not done, of one client or of all. It ignores copies.
    pub(super) fn forward(&mut self, only: Option<u64>) {
        let mut writes = Vec::new();
        for connection in
            self.connections.values().filter(|own| only.is_none_or(|only| only == own.next.session))
        {
            for (xid, op) in (connection.next.xid..).zip(&connection.ops) {
                if let Op::Write(changes) = op {
                    writes.push((Origin { xid, ..connection.next }, changes.clone()));
                }
            }
        }
        if let Some(leader) = self.leader.filter(|_| !writes.is_empty()) {
            self.effects.send(leader, Message::Request { epoch: self.current, writes });
        }
    }

    /// Executes reads until the next write, and replies to requests that are done.
    fn proceed(&mut self) {
        for connection in self.connections.values_mut() {
            while let Some(op) = connection.ops.front() {
                let outcome = match op {
                    Op::Read(part, watch) => {
                        if *watch {
                            connection.watches.insert(part.clone(), self.history.tree.modified(part));
                        }
                        self.history.tree.read(part)
                    }
                    Op::Write(changes) if changes.is_empty() && self.bugs.has(Bug::SyncsLocally) => {
                        Outcome::Done(Vec::new())
                    }
                    Op::Write(_) => break,
                };
                connection.answer(self.history.applied, outcome);
            }
            if connection.ops.is_empty() && connection.reply.is_none() {
                let mut items = std::mem::take(&mut connection.items);
                if self.bugs.has(Bug::AnswersFirst) {
                    items.sort_by_key(|item| matches!(item, Item::Event(_)));
                }
                connection.reply = Some(items.clone());
                self.effects.replies.push((connection.request, Some(items)));
            }
        }
    }

    /// Applies committed transactions. Each notifies the clients that watch what it changes, before any reply shows it.
    pub(super) fn deliver(&mut self, committed: Zxid) {
        while let Some(txn) = self.history.deliver(committed) {
            self.notify_clients();
            let session = txn.origin.session;
            let connection = self.connections.get_mut(&session);
            let has_moved =
                connection.as_ref().is_some_and(|own| own.next.connection < txn.origin.connection);
            if let Some(connection) = connection.filter(|connection| connection.next == txn.origin) {
                connection.answer(txn.zxid, txn.outcome);
            }
            self.proceed();
            if has_moved || txn.timeout.is_none() {
                self.close(session);
            }
        }
    }

    /// Reports changes of watched parts, each once.
    fn notify_clients(&mut self) {
        for Connection { items, watches, .. } in self.connections.values_mut() {
            watches.retain(|part, since| {
                let is_same = self.history.tree.modified(part) == *since;
                items.extend((!is_same).then(|| Item::Event(part.clone())));
                is_same
            });
        }
    }

    /// Closes a connection. The client opens another one.
    pub(super) fn close(&mut self, session: u64) {
        let closed = self.connections.remove(&session).filter(|connection| connection.reply.is_none());
        self.effects.replies.extend(closed.map(|connection| (connection.request, None)));
    }
}

impl Connection {
    /// Adds the result of the next operation.
    fn answer(&mut self, applied: Zxid, outcome: Outcome) {
        self.items.push(Item::Answer(applied, outcome));
        self.ops.pop_front();
        self.next.xid += 1;
    }
}
