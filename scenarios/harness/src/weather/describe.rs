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
            lines.push(format!("links: {}", LinkText(link)));
        }
        for periodic in &self.periodic_faults {
            let mut line = format!("{}: {periodic}", plural(periodic.kind.name().noun));
            if periodic.kind == Kind::Partitions {
                let shapes =
                    if self.shapes.is_empty() { &[PartitionShape::IsolateOne] } else { &self.shapes[..] };
                line +=
                    &format!(": {}", Vec::from_iter(shapes.iter().map(PartitionShape::to_string)).join(", "));
            }
            lines.push(line);
        }
        if let Some(ClockFaults { periodic, jump, drift, freezes }) = &self.clocks {
            let jump = span(Duration::from_nanos(jump.unsigned_abs()));
            let freezes = if *freezes { ", freezes" } else { "" };
            lines.push(format!("clocks: {periodic}: jumps up to {jump}, drift up to {drift} ppm{freezes}"));
        }
        for crashes @ PointCrashes { point, lasts, power, prefers_rare_from, .. } in &self.rates.crash_points
        {
            let outage = if *power { "power losses" } else { "crashes" };
            let place = match point {
                CrashPoint::Synced if prefers_rare_from.is_some() => "right after a rare fsync",
                CrashPoint::Synced => "right after an fsync",
                CrashPoint::Replying => "right before a reply",
            };
            let probability = Ratio::from_f64(crashes.probability());
            lines.push(format!("{outage} {place}: {probability} at first, for {}", span(*lasts)));
        }
        lines.extend(
            self.rates.disks.iter().map(|it| format!("disks: {} {}", it.rate, disk_fault(it.kind).name())),
        );
        lines
    }
}

impl fmt::Display for PeriodicFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "every {} for {}", span(self.every), span(self.lasts))
    }
}

struct LinkText<'a>(&'a LinkConfig);

impl fmt::Display for LinkText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.latency {
            Latency::Constant(delay) => write!(f, "{} each", span(delay))?,
            Latency::Uniform(low, high) => write!(f, "{} to {}", span(low), span(high))?,
            Latency::Exponential { min, mean } => {
                write!(f, "{} and exponentially {} more", span(min), span(mean))?
            }
            Latency::LogNormal { min, median, .. } => {
                write!(f, "{} and log-normally {} more", span(min), span(median))?;
            }
            Latency::TwoHumped { fast, slow, slow_share } => {
                write!(
                    f,
                    "{} to {}, but {slow_share} take {} to {}",
                    span(fast.0),
                    span(fast.1),
                    span(slow.0),
                    span(slow.1)
                )?;
            }
        }
        for (name, ratio) in
            [("lost", self.0.loss), ("duplicated", self.0.duplicate), ("reordered", self.0.reorder)]
        {
            if ratio != Ratio::ZERO {
                write!(f, ", {ratio} {name}")?;
            }
        }
        Ok(())
    }
}
