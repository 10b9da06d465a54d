//! Handlers of requests with planted bugs.

use std::cell::RefCell;
use std::rc::Rc;

use stormglass_base::rsm::{RequestHandler, Route, encode};
use stormglass_raft::server::ProposalQueue;
use stormglass_sim::net::rpc::Server;

use super::{Bug, Bugs};
use crate::message::{
    Action, Answer, Command, Get, Page, Range, ReadPath, Reply, Scan, Versioned, Write, WriteStatus,
};
use crate::protocol::Store;
use crate::server::{StoreMachine, read};

/// Replaces the handlers of a server by ones with planted bugs.
pub(crate) fn replace_handlers(
    bugs: Bugs,
    server: &mut Server,
    handler: RequestHandler<ProposalQueue>,
    raft: &ProposalQueue,
    machine: &Option<StoreMachine>,
) {
    let Some(machine) = machine.as_ref().filter(|_| bugs != Bugs::NONE) else { return };
    let wrong = WrongHandler { bugs, handler, raft: raft.clone(), store: machine.store.clone() };
    let handler = wrong.clone();
    server.on(move |_, write: Write| {
        let handler = handler.clone();
        async move { handler.write(write).await }
    });
    let handler = wrong.clone();
    server.on(move |_, get: Get| {
        let handler = handler.clone();
        async move { handler.get(get).await }
    });
    server.on(move |_, scan: Scan| {
        let handler = wrong.clone();
        async move { handler.scan(scan).await }
    });
}

/// Answers requests with planted bugs.
#[derive(Clone)]
struct WrongHandler {
    bugs: Bugs,
    handler: RequestHandler<ProposalQueue>,
    raft: ProposalQueue,
    store: Rc<RefCell<Store>>,
}

impl WrongHandler {
    /// Returns the route of a read: [`Bug::ReadsThroughLog`].
    fn path(&self, path: ReadPath) -> ReadPath {
        if self.bugs.has(Bug::ReadsThroughLog) { ReadPath::Log } else { path }
    }

    /// Reads a key: [`Bug::ReadsLocally`].
    async fn get(&self, Get { key, path }: Get) -> Reply<Option<Versioned>> {
        if self.bugs.has(Bug::ReadsLocally) && self.raft.leads() {
            return Reply::Done(self.store.borrow().get(&key).cloned());
        }
        self.handler.answer(read(&Command::Get(key), self.path(path))).await
    }

    /// Reads a range in two halves: [`Bug::ScansInTwoSnapshots`].
    async fn scan(&self, Scan { range, path }: Scan) -> Reply<Page> {
        let path = self.path(path);
        if !self.bugs.has(Bug::ScansInTwoSnapshots) || range.limit <= 1 {
            return self.handler.answer(read(&Command::Scan(range), path)).await;
        }
        let half = Range { limit: range.limit.div_ceil(2), ..range.clone() };
        let (mut entries, from) = match self.handler.answer(read(&Command::Scan(half), path)).await {
            Reply::Done(Page { entries, next: Some(next) }) => (entries, next),
            reply => return reply,
        };
        let rest = Range { from, limit: range.limit - entries.len(), ..range };
        match self.handler.answer::<Page>(read(&Command::Scan(rest), path)).await {
            Reply::Done(rest) => {
                entries.extend(rest.entries);
                Reply::Done(Page { entries, next: rest.next })
            }
            reply => reply,
        }
    }

    /// Executes a write: [`Bug::ChecksAtReceipt`], [`Bug::AnswersCopiesAtOnce`], [`Bug::CasAtReceipt`],
    /// [`Bug::DeposedIsCertain`].
    async fn write(&self, mut write: Write) -> Reply<WriteStatus<Answer>> {
        let bugs = self.bugs;
        if (bugs.has(Bug::ChecksAtReceipt) || bugs.has(Bug::AnswersCopiesAtOnce))
            && let Some(answer) = self.store.borrow().known(write.by)
        {
            return Reply::Done(WriteStatus::Done(answer));
        }
        if bugs.has(Bug::CasAtReceipt)
            && let Action::Cas(from, to) = &write.action
        {
            let found = self.store.borrow().get(&write.key).map(|found| found.value.clone());
            if found != *from {
                return Reply::Done(WriteStatus::Done(Answer::Differs));
            }
            write.action = Action::Put(to.clone());
        }
        let reply = self.handler.answer(Route::Log(encode(&Command::Write(write)))).await;
        if bugs.has(Bug::DeposedIsCertain) && reply == Reply::Unknown {
            Reply::Elsewhere(None)
        } else {
            reply
        }
    }
}
