//! The invalidation daemon of a database: which deletes each memcached server of the region lacks (section 4.1).

use std::collections::BTreeMap;
use std::time::Duration;

use super::route;
use crate::bugs::{Bug, Bugs};
use crate::message::{Commit, Delete};

/// The time after a delete for which a cold cluster refuses copies (section 4.3).
pub const HOLD_OFF: Duration = Duration::from_secs(2);

/// The memcached servers of a region.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Region {
    /// The servers of each front-end cluster.
    pub clusters: Vec<Vec<String>>,
    /// The servers of clusters that are cold, and copy from the others.
    pub cold: Vec<Vec<String>>,
    /// The servers of the regional pool, which has the remote markers. The region of the master needs none.
    pub markers: Vec<String>,
}

/// What servers of one kind must receive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The keys of each commit.
    Warm,
    /// Likewise, and they refuse copies for a while.
    Cold,
    /// The keys once more, when no warm server has the old rows any longer. Otherwise a copy that was late could stay.
    ColdAgain,
    /// The markers of each commit.
    Markers,
}

/// The deletes that one memcached server receives.
#[derive(Debug)]
struct Target {
    server: String,
    /// All servers of its pool.
    pool: Vec<String>,
    kind: Kind,
    /// It has those of the commits up to this one.
    through: u64,
}

/// The next deletes for a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The server.
    pub server: String,
    /// The deletes; without keys and markers there is nothing to send.
    pub delete: Delete,
    /// The last commit whose deletes are included.
    pub through: u64,
    /// Whether these are all deletes so far, and no others will follow for the same commits.
    pub is_final: bool,
}

/// What each server has received.
#[derive(Debug)]
pub struct Mcsqueal {
    targets: Vec<Target>,
    /// The number of deletes in a message.
    batch: usize,
    bugs: Bugs,
}

impl Mcsqueal {
    /// Creates the daemon of a region, which sends up to `batch` deletes in a message.
    pub fn new(region: &Region, batch: usize, bugs: Bugs) -> Mcsqueal {
        let mut targets = Vec::new();
        let mut add = |pool: &Vec<String>, kind| {
            let target =
                |server: &String| Target { server: server.clone(), pool: pool.clone(), kind, through: 0 };
            targets.extend(pool.iter().map(target));
        };
        region.clusters.iter().for_each(|pool| add(pool, Kind::Warm));
        region.cold.iter().for_each(|pool| add(pool, Kind::Cold));
        region.cold.iter().for_each(|pool| add(pool, Kind::ColdAgain));
        add(&region.markers, Kind::Markers);
        Mcsqueal { targets, batch, bugs }
    }

    /// Returns the number of targets. A cold server is two of them.
    pub fn count(&self) -> usize {
        self.targets.len()
    }

    /// Starts with the deletes after this commit. Servers may receive some of them again.
    pub fn start_after(&mut self, position: u64) {
        self.targets.iter_mut().for_each(|target| target.through = position);
    }

    /// Returns the last commit whose deletes all servers have received: the last one of all if there are no servers.
    pub fn position(&self, last: u64) -> u64 {
        let positions = self.targets.iter().map(|target| target.through);
        let position = if self.bugs.has(Bug::SavesPositionEarly) { positions.max() } else { positions.min() };
        position.unwrap_or(last)
    }

    /// Notes that a target has received deletes.
    pub fn confirm(&mut self, target: usize, through: u64) {
        self.targets[target].through = through;
    }

    /// Returns the last commit whose deletes a target may receive now.
    fn limit(&self, kind: Kind, last: u64) -> u64 {
        let warm = self.targets.iter().filter(|target| target.kind == Kind::Warm);
        match kind {
            Kind::ColdAgain if !self.bugs.has(Bug::DeletesColdOnce) => {
                warm.map(|target| target.through).min().unwrap_or(last)
            }
            _ => last,
        }
    }

    /// Returns the next deletes for a target, if there are commits that it lacks.
    pub fn next_batch(&self, target: usize, commits: &BTreeMap<u64, Commit>, last: u64) -> Option<Batch> {
        let Target { server, pool, kind, through } = &self.targets[target];
        let limit = self.limit(*kind, last);
        if limit <= *through {
            return None;
        }
        let hold_off = if *kind == Kind::Cold { HOLD_OFF } else { Duration::ZERO };
        let (mut delete, mut included) = (Delete { hold_off, ..Delete::default() }, limit);
        for (number, Commit { update, .. }) in commits.range(through + 1..=limit) {
            if route(pool, &update.key) != Some(server) {
                continue;
            }
            match kind {
                Kind::Markers => delete.markers.push((update.key.clone(), update.id)),
                _ if delete.keys.contains(&update.key) => {}
                _ => delete.keys.push(update.key.clone()),
            }
            if delete.keys.len() + delete.markers.len() == self.batch {
                included = *number;
                break;
            }
        }
        let is_final = matches!(kind, Kind::Warm | Kind::ColdAgain) && included == last;
        Some(Batch { server: server.clone(), delete, through: included, is_final })
    }
}
