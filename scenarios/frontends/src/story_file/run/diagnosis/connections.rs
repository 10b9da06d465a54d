//! Finds the connections that are half-open, or that a program has stopped using.

use std::cmp::Reverse;
use std::time::Duration;

use stormglass_checker::Sort;
use stormglass_sim::activity::ConnectionEnd;

use super::bystanders::{is_idle, verb};
use super::{Diagnosis, Observation, ObservationKind};
use crate::output::shown;

/// Until a connection has been broken for this long, its reset may still be in flight.
const MIN_HALF_OPEN: Duration = Duration::from_secs(1);

/// A kind of request has ceased if there was none for this long, and none during the audit.
const MIN_SILENCE: Duration = Duration::from_secs(20);

/// An idle open connection is reported only if its node has made at least this many similar requests.
const MIN_REPEATS: u64 = 3;

/// A connection has carried regular work if it had at least this many requests and pushes.
const MIN_TRAFFIC: u64 = 2;

/// The number of characters of a request that are shown.
const MAX_SHOWN: usize = 36;

impl Diagnosis {
    pub(super) fn dead_connections(&self) -> Vec<Observation> {
        let mut ends = self.ends();
        ends.order_by_key(|end| Reverse(if self.is_stranded(end) { end.requests + end.pushes } else { 0 }));
        ends.iter().filter_map(|end| self.half_open(end).or_else(|| self.abandoned(end, &ends))).collect()
    }

    fn ends(&self) -> Vec<ConnectionEnd> {
        let mut ends = self.world.connection_ends();
        ends.retain(|end| self.world.is_up(end.node));
        ends.order_by_key(|end| (end.unread == 0, Reverse(end.similar.count)));
        ends
    }

    fn half_open_since(&self, end: &ConnectionEnd) -> Option<Duration> {
        end.broken_at.filter(|at| end.is_open && *at + MIN_HALF_OPEN <= self.world.now())
    }

    /// Returns whether a program watches a half-open connection whose requests it has not made elsewhere since.
    fn is_stranded(&self, end: &ConnectionEnd) -> bool {
        let is_replaced = |at: Duration| end.similar.last_at > at.max(end.used_at) && !end.request.is_empty();
        end.is_awaited && end.is_outgoing && self.half_open_since(end).is_some_and(|at| !is_replaced(at))
    }

    fn half_open(&self, end: &ConnectionEnd) -> Option<Observation> {
        let broken_at = self.half_open_since(end)?;
        let sign = match self.is_stranded(end) {
            false => ObservationKind::OtherHalfOpen,
            true if is_idle(end) => ObservationKind::IdleHalfOpen,
            true if end.requests + end.pushes >= MIN_TRAFFIC => ObservationKind::BusyHalfOpen,
            true => ObservationKind::AwaitedHalfOpen,
        };
        let mut state = "waits on a half-open connection".to_owned();
        state.extend(self.role_of(end.peer).map(|peer| format!(" to {peer}")));
        state.extend(verb(end).map(|verb| format!(" after `{verb:.MAX_SHOWN$}`")));
        let verb = if end.is_awaited { "waits on" } else { "holds" };
        Some(Observation {
            sign,
            state: (sign <= ObservationKind::AwaitedHalfOpen).then_some(state),
            node: end.node,
            what: format!("{} {verb} a half-open {}", self.owner(end)?, self.connection(end)),
            since: format!(
                "{} lost its end at {}, and {} has not noticed",
                self.world.name(end.peer),
                self.moment(broken_at, &[end.node, end.peer]),
                self.world.name(end.node)
            ),
        })
    }

    /// Describes a node's connection if it has carried the last request of its kind.
    fn abandoned(&self, end: &ConnectionEnd, all: &[ConnectionEnd]) -> Option<Observation> {
        self.role_of(end.node)?;
        let has_ceased = end.is_outgoing
            && end.similar.last_at == end.used_at
            && end.used_at + MIN_SILENCE <= self.world.now()
            && self.audited_from.get().is_none_or(|audit| end.used_at < audit);
        let time = end.broken_at.unwrap_or(end.used_at);
        // What has ceased before the first fault belongs to the program's startup.
        if !has_ceased || time < self.world.fault_marks().first()?.at {
            return None;
        }
        let is_later = |it: &ConnectionEnd| {
            it.is_outgoing && it.node == end.node && it.port == end.port && it.used_at > time
        };
        let state = match end {
            ConnectionEnd { is_open: false, .. } if all.iter().any(is_later) => "never resumed the work of",
            ConnectionEnd { is_open: false, .. } => "never reopened",
            ConnectionEnd { unread: 1.., .. } => "no longer reads",
            _ if end.similar.count >= MIN_REPEATS => "no longer uses",
            _ => return None,
        };
        let moment = |time| self.moment(time, &[end.node, end.peer]);
        let mut since =
            format!("similar requests: {}, the last at {}", end.similar.count, moment(end.used_at));
        since.extend(end.broken_at.map(|time| format!("; the connection ended at {}", moment(time))));
        Some(Observation {
            sign: ObservationKind::Abandoned,
            // Requests also cease because the workload has ended.
            state: None,
            node: end.node,
            what: format!("{} {state} its {}", self.owner(end)?, self.connection(end)),
            since,
        })
    }

    fn owner(&self, end: &ConnectionEnd) -> Option<String> {
        let owner = end.owner.as_ref()?;
        Some(format!("{} ({}, pid {})", self.world.name(end.node), shown(owner.name.as_bytes()), owner.pid))
    }

    fn connection(&self, end: &ConnectionEnd) -> String {
        let peer = self.world.name(end.peer);
        let mut text = match end.is_outgoing {
            true => format!("connection to {peer}:{}", end.port),
            false => format!("connection from {peer}"),
        };
        if !end.request.is_empty() {
            let request = shown(end.request.as_bytes());
            let rest = if request.chars().count() > MAX_SHOWN { "…" } else { "" };
            text += &format!(", last used for `{request:.MAX_SHOWN$}{rest}`");
        }
        text
    }
}
