//! The client: a web server, which looks aside into the cache before it asks a database.

use std::time::Duration;

use stormglass_base::objects::Change;
use stormglass_base::retry::{self, Backoff, Retry, Tries, Unanswered};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::random_u64;
use stormglass_sim::reachable;
use stormglass_sim::time::Instant;

use crate::bugs::{Bug, Bugs};
use crate::message::{Delete, Get, Got, IsMarked, Mark, Peek, Row, Select, Set, Stored, Update, WriteId};
use crate::protocol::mcsqueal::HOLD_OFF;
use crate::protocol::route;
use crate::spec::{self, Observation, Op, Probe};

/// What a web server uses.
#[derive(Debug, Clone)]
pub struct Config {
    /// The memcached servers of its front-end cluster, in the same order at each web server.
    pub cluster: Vec<String>,
    /// The memcached servers that replace those which do not answer.
    pub gutter: Vec<String>,
    /// The memcached servers of a warm cluster, if this one is cold.
    pub warm: Vec<String>,
    /// The servers of the regional pool, which has the remote markers. The region of the master needs none.
    pub markers: Vec<String>,
    /// The master database.
    pub master: String,
    /// The database of the region, if that is a replica.
    pub replica: Option<String>,
    /// The time after which a memcached server that does not answer is taken for failed.
    pub reply: Duration,
    /// The time for which a reader waits for the lease of another. Then it asks the database itself.
    pub wait: Duration,
    /// The time after which a row in the gutter is read again from the database.
    pub gutter_time: Duration,
    /// Whether a reader uses a deleted row instead of waiting for the new one.
    pub accepts_stale: bool,
    /// Time limits for operations.
    pub retry: Retry,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

impl Default for Config {
    /// A master at port 7000 of this host, without caches. A memcached server has failed after 100 ms, and the holder of a lease
    /// after 1 s. Rows stay in the gutter for 10 s.
    fn default() -> Self {
        let backoff = Backoff { first: Duration::from_millis(10), most: Duration::from_millis(500) };
        Config {
            cluster: Vec::new(),
            gutter: Vec::new(),
            warm: Vec::new(),
            markers: Vec::new(),
            master: "127.0.0.1:7000".into(),
            replica: None,
            reply: Duration::from_millis(100),
            wait: Duration::from_secs(1),
            gutter_time: Duration::from_secs(10),
            accepts_stale: false,
            retry: Retry { backoff, ..Retry::default() },
            bugs: Bugs::NONE,
            probe: Probe::disabled(),
        }
    }
}

/// A web server, which executes one operation at a time.
#[derive(Debug)]
pub struct WebServer {
    config: Config,
    /// The last write.
    id: WriteId,
}

/// A row that was found.
struct Found {
    row: Row,
    /// The memcached server that has it now; `None` if it comes from elsewhere, or may be older than the last delete.
    through: Option<String>,
}

/// The reply of a memcached server.
struct Answer {
    got: Got,
    server: String,
    /// For how long it may keep a row; `None` is unlimited.
    expires: Option<Duration>,
}

impl WebServer {
    /// Creates a web server.
    pub fn new(config: Config) -> WebServer {
        WebServer { config, id: WriteId { session: random_u64(), number: 0 } }
    }

    /// Returns the value of a key, `None` if it has none.
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]).
    pub async fn get(&mut self, key: &str) -> Result<Option<String>, Unanswered> {
        let ticket = self.config.probe.call(self.id.session, || Op::Get(key.to_owned()));
        let Found { row, through } = self.look_aside(key).await?;
        let (session, value) = (self.id.session, row.value.clone());
        self.config.probe.observe(|| Observation::Read { session, key: key.to_owned(), row, through });
        self.config.probe.ret(ticket, || value.clone());
        Ok(value)
    }

    /// Writes a value. Afterwards this web server reads it, or a later one, under the conditions of [E7](super).
    ///
    /// # Errors
    /// When the time limit ends ([`Retry::patience`]). The value may then be written or not, also later.
    pub async fn put(&mut self, key: &str, value: &str) -> Result<(), Unanswered> {
        self.id.number += 1;
        let (id, session) = (self.id, self.id.session);
        let ticket = self.config.probe.call(session, || spec::write(id, key, Change::Put(value.to_owned())));
        // The three steps of section 5: the marker, the write, the delete.
        let marker = self.mark(key, id).await;
        let early = if self.config.bugs.has(Bug::DeletesFirst) { self.delete(key).await } else { None };
        let update = Update { id, key: key.to_owned(), value: value.to_owned() };
        let version = retry::call(&self.config.master, update, self.config.retry, |_| ()).await?;
        let through = if early.is_some() { early } else { self.delete(key).await };
        self.config.probe.observe(|| {
            let (has_replica, warm) = (self.config.replica.is_some(), self.config.warm.len());
            Observation::Written { id, key: key.to_owned(), version, through, marker, has_replica, warm }
        });
        self.config.probe.ret(ticket, || None);
        Ok(())
    }

    /// Reads from the cache, and from a database if it is not there (section 2).
    async fn look_aside(&self, key: &str) -> Result<Found, Unanswered> {
        let (start, mut tries) = (Instant::now(), Tries::start(self.config.retry));
        // Some time must be left for the database, after a last pause that may be twice as long as all before.
        let wait = self.config.retry.patience.map_or(self.config.wait, |most| self.config.wait.min(most / 4));
        loop {
            match self.ask_caches(key).await {
                Some(Answer { got: Got::Hit(row), server, .. }) => {
                    return Ok(Found { row, through: Some(server) });
                }
                Some(Answer { got: Got::Lease(lease), server, expires }) => {
                    let row = self.fill(&server, expires, key, lease, &mut tries).await?;
                    return Ok(Found { row, through: Some(server) });
                }
                Some(Answer { got: Got::Wait(Some(row)), .. }) if self.config.accepts_stale => {
                    return Ok(Found { row, through: None });
                }
                Some(_) if start.elapsed() < wait => {}
                _ => {
                    if let Some(row) = self.select(key, tries.reply()).await {
                        return Ok(Found { row, through: None });
                    }
                }
            }
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }

    /// Asks the memcached server of a key, or if that does not answer, the one that replaces it.
    async fn ask_caches(&self, key: &str) -> Option<Answer> {
        let first = route(&self.config.cluster, key)?;
        if let Ok(got) = self.ask(first, Get { key: key.to_owned() }).await {
            return Some(Answer { got, server: first.clone(), expires: None });
        }
        reachable!("memcache: a memcached server is taken for failed");
        let (pool, expires) = self.replacements(first);
        let server = route(&pool, key)?.clone();
        let got = self.ask(&server, Get { key: key.to_owned() }).await.ok()?;
        Some(Answer { got, server, expires })
    }

    /// Returns the servers that replace a failed one, and for how long they may keep rows: the gutter (section 3.3).
    fn replacements(&self, failed: &String) -> (Vec<String>, Option<Duration>) {
        if self.config.bugs.has(Bug::RehashesKeys) {
            let survivors = self.config.cluster.iter().filter(|server| *server != failed);
            return (survivors.cloned().collect(), None);
        }
        (self.config.gutter.clone(), Some(self.config.gutter_time))
    }

    /// Reads a row from a database, and caches it by a lease.
    async fn fill(
        &self,
        server: &str,
        expires: Option<Duration>,
        key: &str,
        lease: u64,
        tries: &mut Tries,
    ) -> Result<Row, Unanswered> {
        if expires.is_none()
            && let Some(row) = self.copy(server, key, lease).await
        {
            return Ok(row);
        }
        loop {
            if let Some(row) = self.select(key, tries.reply()).await {
                let expires = expires.filter(|_| !self.config.bugs.has(Bug::KeepsGutterRows));
                let set = Set { key: key.to_owned(), row: row.clone(), lease, is_copy: false, expires };
                // The row is right whether it is cached or not.
                _ = self.ask(server, set).await;
                return Ok(row);
            }
            // The lease is kept: the others wait for it.
            if !tries.pause().await {
                return Err(Unanswered);
            }
        }
    }

    /// Copies a row from the warm cluster, if this one is cold (section 4.3). If the copy is refused, the database has a newer row.
    async fn copy(&self, server: &str, key: &str, lease: u64) -> Option<Row> {
        let warm = route(&self.config.warm, key).filter(|_| !self.config.bugs.has(Bug::NeverCopies))?;
        let row = self.ask(warm, Peek { key: key.to_owned() }).await.ok()??;
        let set = Set { key: key.to_owned(), row: row.clone(), lease, is_copy: true, expires: None };
        (self.ask(server, set).await == Ok(Stored::Yes)).then_some(row)
    }

    /// Reads a row from the database of the region, or from the master if that may have a newer one.
    async fn select(&self, key: &str, reply: Duration) -> Option<Row> {
        let select = Select { key: key.to_owned() };
        if let Some(replica) = &self.config.replica
            && !self.is_marked(key).await
            && let Ok(Some(row)) = rpc::call(replica, &select, reply).await
        {
            return Some(row);
        }
        rpc::call(&self.config.master, &select, reply).await.ok().flatten()
    }

    /// Returns whether a write of this region may not have arrived in its database yet.
    async fn is_marked(&self, key: &str) -> bool {
        let Some(server) = route(&self.config.markers, key) else { return false };
        self.ask(server, IsMarked { key: key.to_owned() }).await.unwrap_or(true)
    }

    /// Sets a remote marker. Returns the server that has it.
    async fn mark(&self, key: &str, write: WriteId) -> Option<String> {
        let server = route(&self.config.markers, key)?;
        let mark = Mark { key: key.to_owned(), write };
        self.send_with_retries(server, mark).await.ok().map(|()| server.clone())
    }

    /// Deletes a key from the cluster of this web server. Returns the memcached server that has confirmed it.
    async fn delete(&self, key: &str) -> Option<String> {
        let hold_off = if self.config.warm.is_empty() { Duration::ZERO } else { HOLD_OFF };
        let delete = Delete { keys: vec![key.to_owned()], hold_off, markers: Vec::new() };
        if self.config.bugs.has(Bug::RemovesOwnMarker)
            && let Some(server) = route(&self.config.markers, key)
        {
            let markers = vec![(key.to_owned(), self.id)];
            _ = self.ask(server, Delete { markers, ..Delete::default() }).await;
        }
        let first = route(&self.config.cluster, key)?;
        if self.send_with_retries(first, delete.clone()).await.is_ok() {
            return Some(first.clone());
        }
        let (pool, _) = self.replacements(first);
        let server = route(&pool, key)?;
        self.send_with_retries(server, delete).await.ok().map(|()| server.clone())
    }

    /// Sends a request to a memcached server once.
    async fn ask<R: Request>(&self, server: &str, request: R) -> Result<R::Reply, rpc::Error> {
        rpc::call(server, &request, self.config.reply).await
    }

    /// Sends a request to a memcached server a few times: a marker or a delete, which others rely on.
    async fn send_with_retries<R: Request>(&self, server: &str, request: R) -> Result<R::Reply, Unanswered> {
        let reply = self.config.reply;
        let backoff = Backoff { first: reply / 10, most: reply / 2 };
        retry::call(server, request, Retry { reply, backoff, patience: Some(3 * reply) }, |_| ()).await
    }
}
