//! What an observer has seen: all commits, and what the memcached servers have.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_base::probe::{self, Property};

use super::Op;
use crate::message::{Commit, Row, Set, Update, WriteId};

/// One observed event. Servers are named by their addresses, and their times are those since they started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// A memcached server starts, without any content.
    Started {
        /// The server.
        server: String,
    },
    /// A memcached server has granted a lease.
    Granted {
        /// The server.
        server: String,
        /// The key.
        key: String,
        /// The token.
        lease: u64,
        /// The time.
        at: Duration,
        /// The time after which the next one may be granted if the key is neither set nor deleted.
        lasts: Duration,
    },
    /// A memcached server has cached a row.
    Stored {
        /// The server.
        server: String,
        /// The request.
        set: Set,
        /// The time.
        at: Duration,
    },
    /// A memcached server has deleted a key.
    Deleted {
        /// The server.
        server: String,
        /// The key.
        key: String,
        /// The time.
        at: Duration,
        /// For how long it refuses copies from now on.
        hold_off: Duration,
    },
    /// A memcached server has set a remote marker.
    Marked {
        /// The server.
        server: String,
        /// The write.
        write: WriteId,
    },
    /// A memcached server had no room for a key.
    Evicted {
        /// The server.
        server: String,
        /// The key.
        key: String,
    },
    /// A database has read its log.
    Opened {
        /// The region; 0 has the master.
        region: u32,
        /// The last commit.
        last: u64,
        /// Whether none is missing before it.
        is_complete: bool,
    },
    /// The master has executed a write.
    Committed(Commit),
    /// A replica has received a commit.
    Applied {
        /// Its region.
        region: u32,
        /// The commit.
        commit: Commit,
    },
    /// A memcached server has confirmed deletes of the commits up to this one.
    Delivered {
        /// The region of the database.
        region: u32,
        /// The server.
        server: String,
        /// The commit.
        through: u64,
        /// Whether these were all, and no others follow for the same commits.
        is_final: bool,
    },
    /// A web server has written.
    Written {
        /// The write.
        id: WriteId,
        /// The key.
        key: String,
        /// The commit.
        version: u64,
        /// The memcached server that has confirmed its delete.
        through: Option<String>,
        /// The server with the remote marker.
        marker: Option<String>,
        /// Whether the database of its region is a replica.
        has_replica: bool,
        /// The number of servers in the warm cluster, if that of the web server is cold.
        warm: usize,
    },
    /// A web server has read.
    Read {
        /// The web server.
        session: u64,
        /// The key.
        key: String,
        /// What it found.
        row: Row,
        /// The memcached server that has the row.
        through: Option<String>,
    },
    /// An operation has returned.
    Returned(Op),
}

/// A key of a memcached server.
type Place = (String, String);

/// Everything observed so far.
#[derive(Debug, Default)]
pub struct Ghost {
    commits: BTreeMap<u64, Update>,
    numbers: BTreeMap<WriteId, u64>,
    /// The commits of each key.
    keys: BTreeMap<String, BTreeSet<u64>>,
    /// The last commit that any process but the master knows.
    seen: u64,
    /// The last commit of each region's database.
    applied: BTreeMap<u32, u64>,
    leases: BTreeMap<Place, (u64, Duration)>,
    /// All tokens of each server.
    tokens: BTreeSet<(String, u64)>,
    held: BTreeMap<Place, Duration>,
    rows: BTreeMap<String, BTreeMap<String, u64>>,
    delivered: BTreeMap<String, u64>,
    regions: BTreeMap<u32, u64>,
    /// The server with the marker of each write, until that fails.
    markers: BTreeMap<WriteId, String>,
    own: BTreeMap<(u64, String), Own>,
}

/// The last write of a web server to a key.
#[derive(Debug)]
struct Own {
    version: u64,
    through: String,
    marker: Option<String>,
}

impl Ghost {
    /// Returns what a commit has written.
    pub fn commit(&self, number: u64) -> Option<&Update> {
        self.commits.get(&number)
    }

    /// Returns the number of the commit of a write.
    pub fn number_of(&self, id: WriteId) -> Option<u64> {
        self.numbers.get(&id).copied()
    }

    /// Returns the last commit of a key that is not after `through`; 0 if there is none.
    pub fn last_commit(&self, key: &str, through: u64) -> u64 {
        let commits = self.keys.get(key);
        commits.and_then(|commits| commits.range(..=through).next_back().copied()).unwrap_or_default()
    }

    /// Returns the present value of a key.
    pub fn value(&self, key: &str) -> Option<&String> {
        self.commit(self.last_commit(key, u64::MAX)).map(|update| &update.value)
    }

    /// Returns the last commit that any process but the master knows.
    pub fn seen(&self) -> u64 {
        self.seen
    }

    /// Returns the present lease of a key, and its end.
    pub fn lease(&self, server: &str, key: &str) -> Option<(u64, Duration)> {
        self.leases.get(&place(server, key)).copied()
    }

    /// Returns whether a server has used this token before.
    pub fn was_granted(&self, server: &str, lease: u64) -> bool {
        self.tokens.contains(&(server.to_owned(), lease))
    }

    /// Returns until when a server refuses copies of a key.
    pub fn held_until(&self, server: &str, key: &str) -> Duration {
        self.held.get(&place(server, key)).copied().unwrap_or_default()
    }

    /// Returns the keys that a server has cached, with the commits that have written them.
    pub fn rows(&self, server: &str) -> impl Iterator<Item = (&String, u64)> {
        self.rows.get(server).into_iter().flatten().map(|(key, version)| (key, *version))
    }

    /// Returns the last commit whose deletes, and all earlier ones, a server has confirmed.
    pub fn delivered(&self, server: &str) -> u64 {
        self.delivered.get(server).copied().unwrap_or_default()
    }

    /// Returns the last commit whose deletes a server of a region has confirmed.
    pub fn deleted_in(&self, region: u32) -> u64 {
        self.regions.get(&region).copied().unwrap_or_default()
    }

    /// Returns the commit that a web server must find at a memcached server, because it has written it; 0 if there is none.
    pub fn own_write(&self, session: u64, key: &str, server: &str) -> u64 {
        let own = self.own.get(&(session, key.to_owned())).filter(|own| own.through == server);
        own.map_or(0, |own| own.version)
    }

    /// Describes what is not up to date yet: regions without the last commit, and old rows in caches that receive deletes.
    pub fn outdated(&self) -> Vec<String> {
        let last = self.commits.keys().next_back().copied().unwrap_or_default();
        let regions = self.applied.iter().filter(|(_, applied)| **applied < last);
        let regions =
            regions.map(|(region, applied)| format!("region {region} has {applied} of {last} commits"));
        let rows = self.delivered.keys().flat_map(|server| self.rows(server).map(move |row| (server, row)));
        let rows = rows.filter(|(_, (key, version))| *version < self.last_commit(key, last));
        let rows = rows.map(|(server, (key, version))| format!("{server} has {key:?} of commit {version}"));
        regions.chain(rows).collect()
    }

    /// Returns the number of rows in the fullest cache.
    pub fn most_rows(&self) -> usize {
        self.rows.values().map(BTreeMap::len).max().unwrap_or_default()
    }

    /// Returns the number of commits.
    pub fn count(&self) -> u64 {
        self.commits.len() as u64
    }

    fn open(&mut self, region: u32, last: u64) {
        self.applied.insert(region, last);
        if region == 0 {
            // What no other process has seen did not take place.
            self.commits.split_off(&(last + 1));
            self.numbers.retain(|_, number| *number <= last);
            self.keys.values_mut().for_each(|commits| _ = commits.split_off(&(last + 1)));
        }
    }

    fn record_commit(&mut self, Commit { number, update }: Commit) {
        self.applied.insert(0, number);
        self.numbers.insert(update.id, number);
        self.keys.entry(update.key.clone()).or_default().insert(number);
        self.commits.insert(number, update);
    }

    fn start(&mut self, server: &str) {
        self.leases.retain(|(of, _), _| of != server);
        self.held.retain(|(of, _), _| of != server);
        self.rows.remove(server);
        self.markers.retain(|_, of| of != server);
        self.own.retain(|_, own| own.marker.as_deref() != Some(server));
    }

    fn remove(&mut self, server: &str, key: &str) {
        self.leases.remove(&place(server, key));
        self.held.remove(&place(server, key));
        self.rows.get_mut(server).map(|rows| rows.remove(key));
    }
}

/// Returns the commit that a process has seen which is not the master; 0 if there is none.
fn commit_of(seen: &Observation) -> u64 {
    match seen {
        Observation::Written { version, .. } => *version,
        Observation::Read { row, .. } | Observation::Stored { set: Set { row, .. }, .. } => row.version,
        Observation::Applied { commit, .. } => commit.number,
        _ => 0,
    }
}

fn place(server: &str, key: &str) -> Place {
    (server.to_owned(), key.to_owned())
}

impl probe::Ghost for Ghost {
    type Observation = Observation;
    type Op = Op;
    type Outcome = Option<String>;

    const PROPERTIES: &'static [(&'static str, Property<Ghost>)] = &super::ALL;

    fn record(&mut self, seen: Observation) {
        self.seen = self.seen.max(commit_of(&seen));
        match seen {
            Observation::Started { server } => self.start(&server),
            Observation::Granted { server, key, lease, at, lasts } => {
                self.tokens.insert((server.clone(), lease));
                self.leases.insert((server, key), (lease, at + lasts));
            }
            Observation::Stored { server, set, .. } => {
                self.leases.remove(&place(&server, &set.key));
                self.rows.entry(server).or_default().insert(set.key, set.row.version);
            }
            Observation::Deleted { server, key, at, hold_off } => {
                let new = if hold_off.is_zero() { Duration::ZERO } else { at + hold_off };
                let held_until = new.max(self.held_until(&server, &key));
                self.remove(&server, &key);
                self.held.insert((server, key), held_until);
            }
            Observation::Marked { server, write } => _ = self.markers.insert(write, server),
            Observation::Evicted { server, key } => self.remove(&server, &key),
            Observation::Opened { region, last, .. } => self.open(region, last),
            Observation::Committed(commit) => self.record_commit(commit),
            Observation::Applied { region, commit } => _ = self.applied.insert(region, commit.number),
            Observation::Delivered { region, server, through, is_final: true } => {
                let deleted = self.regions.entry(region).or_default();
                *deleted = through.max(*deleted);
                // A replica that has lost its disk begins again.
                let delivered = self.delivered.entry(server).or_default();
                *delivered = through.max(*delivered);
            }
            Observation::Written { id, key, version, through, marker, has_replica, warm } => {
                self.own.remove(&(id.session, key.clone()));
                // Without a marker, the region may show the old value until its database has the new one. So may a cold cluster.
                let is_certain = if marker.is_some() { self.markers.contains_key(&id) } else { !has_replica };
                if let Some(through) = through.filter(|_| is_certain && warm == 0) {
                    self.own.insert((id.session, key), Own { version, through, marker });
                }
            }
            Observation::Delivered { .. } | Observation::Read { .. } | Observation::Returned(_) => {}
        }
    }

    fn returned(op: &Op, _: &Option<String>) -> Observation {
        Observation::Returned(op.clone())
    }

    fn describe(op: &Op, outcome: Option<&Option<String>>) -> String {
        stormglass_base::objects::spec::describe(op, outcome)
    }
}
