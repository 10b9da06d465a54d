//! The faults that strike single messages, disk operations and crash points with a probability.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::CrashPoint;
use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::Fault;
use stormglass_sim::net::LinkConfig;

use super::{Kind, Weather};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct FaultRates {
    pub(crate) link: Option<LinkConfig>,
    /// The delay with which each message to all replicas reaches a minority of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stragglers: Option<Duration>,
    pub(crate) disks: Vec<DiskRate>,
    /// For each kind of disk error, the share of the restarts in whose recovery it strikes once.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) recoveries: Vec<DiskRate>,
    pub(crate) crash_points: Vec<PointCrashes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DiskRate {
    pub(crate) kind: Kind,
    pub(crate) rate: Ratio,
}

/// The crashes of one seed at one kind of crash point.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PointCrashes {
    pub(crate) point: CrashPoint,
    /// The probability of a crash each time that a server reaches the point. Each crash halves it.
    pub(crate) per_million: u64,
    /// The mean duration until the server restarts.
    pub(crate) lasts: Duration,
    /// Whether the server also loses power, and so may lose unsynced data.
    pub(crate) power: bool,
    /// Stored findings may have this key. It is carried along, and never read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) prefers_rare_from: Option<Duration>,
}

impl PointCrashes {
    pub(crate) fn kind(&self) -> Kind {
        if self.power { Kind::PowerLosses } else { Kind::Crashes }
    }

    pub(crate) fn probability(&self) -> f64 {
        self.per_million as f64 / 1e6
    }
}

impl FaultRates {
    /// Removes the faults that a weather does not have.
    pub(crate) fn restrict(&mut self, weather: &Weather) {
        if !weather.has(Kind::Links) {
            self.link = None;
            self.stragglers = None;
        }
        self.disks.retain(|rate| weather.has(rate.kind));
        self.recoveries.retain(|rate| weather.has(rate.kind));
        self.crash_points
            .retain(|crashes| weather.has(Kind::CrashPoints) && weather.may_repeat(crashes.kind()));
    }
}

pub(crate) fn lossy_link() -> LinkConfig {
    LinkConfig { loss: Ratio::percent(20), ..LinkConfig::default() }
}

/// Returns what a kind of fault does to one operation of a disk.
pub(crate) fn disk_fault(kind: Kind) -> Fault {
    match kind {
        Kind::SyncErrors => Fault::SyncError,
        Kind::ReadErrors => Fault::ReadError,
        Kind::WriteErrors => Fault::WriteError,
        _ => Fault::Stall(Duration::from_millis(300)),
    }
}
