//! The client of the file server, which keeps copies of files.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::objects::{Change, Update};
use stormglass_base::requests;
use stormglass_base::retry::{self, Retry, Unanswered};
use stormglass_sim::net::lookup_host;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::rand::random_u64;
use stormglass_sim::task::{JoinHandle, spawn};
use stormglass_sim::time::Instant;

use crate::bugs::{Bug, Bugs};
use crate::message::{Action, BreakPromise, ChangeFile, File, Found, GetAttributes, ReadFile, WriteId};
use crate::protocol::promises::RELIED_ON;
use crate::spec::{Observation, Op, Probe};

requests! { BreakPromise -> (); }

/// How a client finds out that its copy of a file is no longer right.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caching {
    /// The server tells it (AFS).
    Promises,
    /// It asks whenever it opens the file (NFS, *close-to-open* consistency).
    Asks,
    /// It asks if it has not done so for this time, and may see an old content until then (NFS with `nocto`).
    AsksAfter(Duration),
}

/// A client, which has one operation at a time.
pub struct Client {
    server: String,
    caching: Caching,
    state: Rc<RefCell<Copies>>,
    /// Where the server tells it of changes, and the task that listens there.
    callbacks: RefCell<Option<(u16, JoinHandle<()>)>>,
    last: WriteId,
    retry: Retry,
    bugs: Bugs,
    probe: Probe,
}

#[derive(Debug, Default)]
struct Copies {
    copies: BTreeMap<String, Copy>,
    /// For each path the number of the last promise that was broken, and when. The message may arrive before the copy.
    broken: BTreeMap<String, (u64, Instant)>,
}

#[derive(Debug)]
struct Copy {
    file: Option<File>,
    /// When it was right.
    checked: Instant,
    is_promised: bool,
}

impl Client {
    /// Creates a client of this server.
    pub fn new(server: String, caching: Caching, retry: Retry, bugs: Bugs, probe: Probe) -> Client {
        let (state, callbacks) = (Rc::default(), RefCell::default());
        let last = WriteId { session: random_u64(), number: 0 };
        Client { server, caching, state, callbacks, last, retry, bugs, probe }
    }

    /// Returns the port at which the server tells this client of changes; `None` if it needs none, or cannot open one.
    async fn port(&self) -> Option<u16> {
        if self.caching != Caching::Promises {
            return None;
        }
        let known = self.callbacks.borrow().as_ref().map(|(port, _)| *port);
        if known.is_some() {
            return known;
        }
        let (port, listening) = listen(&self.server, self.state.clone()).await.ok()?;
        *self.callbacks.borrow_mut() = Some((port, listening));
        Some(port)
    }

    /// Opens a file, reads it and closes it. Returns its content, `None` if it does not exist.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn read(&self, path: &str) -> Result<Option<String>, Unanswered> {
        let ticket = self.probe.call(self.last.session, || Op::Get(path.to_owned()));
        let content = match self.valid_copy(path) {
            Some(content) => content,
            None => self.check(path).await?,
        };
        self.probe.ret(ticket, || content.clone());
        Ok(content)
    }

    /// Returns the content of the copy, if the client may use it without asking.
    fn valid_copy(&self, path: &str) -> Option<Option<String>> {
        let state = self.state.borrow();
        let copy = state.copies.get(path)?;
        let age = copy.checked.elapsed();
        let is_valid = match self.caching {
            Caching::Promises => {
                let trusts = self.bugs.has(Bug::TrustsExpired);
                let is_used =
                    copy.is_promised && (age < RELIED_ON || trusts) && !self.bugs.has(Bug::ChecksPromised);
                let version = copy.file.as_ref().map(|file| file.version);
                self.probe.observe(|| Observation::Used { path: path.to_owned(), version, is_used });
                is_used
            }
            Caching::Asks => self.bugs.has(Bug::OpensUnchecked),
            Caching::AsksAfter(time) => age < time,
        };
        is_valid.then(|| copy.file.as_ref().map(|file| file.content.clone()))
    }

    /// Asks the server whether the copy is right, and reads the file if it is not.
    async fn check(&self, path: &str) -> Result<Option<String>, Unanswered> {
        let checked = Instant::now();
        let known = self.state.borrow().copies.get(path).and_then(|copy| copy.file.as_ref()?.version.into());
        let port = self.port().await;
        if port.is_none() && known.is_some() {
            let request = GetAttributes { path: path.to_owned() };
            let version = retry::call(&self.server, request, self.retry, |_| {}).await?;
            if let Some(copy) = self.state.borrow_mut().copies.get_mut(path).filter(|_| version == known) {
                copy.checked = checked;
                return Ok(copy.file.as_ref().map(|file| file.content.clone()));
            }
        }
        // A repeated request could be answered by an earlier promise, so each attempt has its own time.
        let (mut sent, request) = (Instant::now(), ReadFile { path: path.to_owned(), port });
        let found = retry::call(&self.server, request, self.retry, |_| sent = Instant::now()).await?;
        let Found { file, promise, number } = found;
        let content = file.as_ref().map(|file| file.content.clone());
        let mut state = self.state.borrow_mut();
        // A server that has started again uses the numbers again.
        let is_broken =
            state.broken.get(path).is_some_and(|(broken, at)| *broken >= number && *at >= checked);
        let is_promised = !promise.is_zero() && (!is_broken || self.bugs.has(Bug::IgnoresEarlyBreaks));
        state.copies.insert(path.to_owned(), Copy { file, checked: sent, is_promised });
        Ok(content)
    }

    /// Changes a file. Returns whether the action was possible.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The file may then be changed or not, also later.
    pub async fn change(&mut self, path: &str, action: Action) -> Result<bool, Unanswered> {
        self.last.number += 1;
        let request = ChangeFile { id: self.last, path: path.to_owned(), action: action.clone() };
        let result = retry::call(&self.server, request, self.retry, |_| {}).await;
        let mut state = self.state.borrow_mut();
        state.copies.remove(path);
        if let Action::Rename(to) = action {
            state.copies.remove(&to);
        }
        result
    }

    /// Opens a file, replaces its content and closes it. When this returns, all who open the file see the new content.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The file may then be changed or not, also later.
    pub async fn write(&mut self, path: &str, content: &str) -> Result<(), Unanswered> {
        let id = WriteId { number: self.last.number + 1, ..self.last };
        let change = || Change::Put(content.to_owned());
        let ticket =
            self.probe.call(id.session, || Op::Update(Update { id, key: path.to_owned(), change: change() }));
        self.change(path, Action::Write(content.to_owned())).await?;
        self.probe.ret(ticket, || None);
        Ok(())
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some((_, listening)) = self.callbacks.take() {
            listening.abort();
        }
    }
}

/// Listens for broken promises. Returns the port.
async fn listen(file_server: &str, state: Rc<RefCell<Copies>>) -> io::Result<(u16, JoinHandle<()>)> {
    let is_local = lookup_host(file_server).await?.all(|address| address.ip().is_loopback());
    let mut server = Server::bind(if is_local { ":0" } else { "0.0.0.0:0" }).await?;
    let port = server.local_addr().port();
    server.on(move |_, BreakPromise { path, number }| {
        let mut state = state.borrow_mut();
        if let Some(copy) = state.copies.get_mut(&path) {
            copy.is_promised = false;
        }
        let last = state.broken.get(&path).map_or(0, |(last, _)| *last);
        state.broken.insert(path, (number.max(last), Instant::now()));
        async {}
    });
    Ok((port, spawn(async move { drop(server.serve().await) })))
}
