//! Describes a fault plan in words. The result of a run lists these lines.

use std::fmt;
use std::time::Duration;

use stormglass_sim::CrashPoint;
use stormglass_sim::chance::Ratio;
use stormglass_sim::net::{Latency, LinkConfig};

use super::{ClockFaults, FaultPlan, Kind, PartitionShape, PeriodicFault, PointCrashes, disk_fault};
use crate::support::{plural, span};

impl FaultPlan {
    /// Describes the plan, with one line per kind of fault.
    pub fn lines(&self) -> Vec<String> {
        let mut lines = vec![format!("storm of {}", span(self.lasts))];
        if let Some(link) = &self.rates.link {
            lines.push(format!("links: {}", describe_link(link)));
        }
        if let Some(delay) = self.rates.stragglers {
            lines.push(format!(
                "links: each broadcast reaches a minority of the replicas {} late",
                span(delay)
            ));
        }
        for periodic in &self.periodic_faults {
            let mut line = format!("{}: {periodic}", plural(periodic.kind.name().noun));
            if periodic.kind == Kind::Partitions {
                let default = [PartitionShape::default()];
                let shapes = if self.shapes.is_empty() { &default } else { &self.shapes[..] };
                let names: Vec<_> = shapes.iter().map(PartitionShape::to_string).collect();
                line += &format!(": {}", names.join(", "));
            }
            lines.push(line);
        }
        if let Some(ClockFaults { periodic, jump, drift, freezes }) = &self.clocks {
            let jump = span(Duration::from_nanos(jump.unsigned_abs()));
            let freezes = if *freezes { ", freezes" } else { "" };
            lines.push(format!("clocks: {periodic}: jumps up to {jump}, drift up to {drift} ppm{freezes}"));
        }
        for crashes in &self.rates.crash_points {
            let PointCrashes { point, lasts, power, .. } = crashes;
            let outage = if *power { "power losses" } else { "crashes" };
            let place = match point {
                CrashPoint::Synced => "right after an fsync",
                CrashPoint::Replying => "right before a reply",
            };
            let probability = Ratio::from_f64(crashes.probability());
            lines.push(format!("{outage} {place}: {probability} at first, for {}", span(*lasts)));
        }
        for disk in &self.rates.disks {
            lines.push(format!("disks: {} {}", disk.rate, disk_fault(disk.kind).name()));
        }
        for disk in &self.rates.recoveries {
            lines.push(format!(
                "disks: one {} in {} of the recoveries",
                disk_fault(disk.kind).name(),
                disk.rate
            ));
        }
        lines
    }
}

impl fmt::Display for PeriodicFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "every {} for {}", span(self.every), span(self.lasts))
    }
}

fn describe_link(link: &LinkConfig) -> String {
    let range = |(low, high)| format!("{} to {}", span(low), span(high));
    let mut text = match link.latency {
        Latency::Constant(delay) => format!("{} each", span(delay)),
        Latency::Uniform(low, high) => range((low, high)),
        Latency::Exponential { min, mean } => format!("{} and exponentially {} more", span(min), span(mean)),
        Latency::LogNormal { min, median, .. } => {
            format!("{} and log-normally {} more", span(min), span(median))
        }
        Latency::TwoHumped { fast, slow, slow_share } => {
            format!("{}, but {slow_share} take {}", range(fast), range(slow))
        }
    };
    for (name, ratio) in [("lost", link.loss), ("duplicated", link.duplicate), ("reordered", link.reorder)] {
        if ratio != Ratio::ZERO {
            text += &format!(", {ratio} {name}");
        }
    }
    text
}
