//! The disks of a world's nodes. Each is created at its first use and has its own random stream.

use std::io;
use std::time::Duration;

use crate::NodeId;
use crate::engine::trace::code;
use crate::engine::{CONTEXT, WorldState, fenced_error};
use crate::model::disk::{Disk, DiskConfig, DiskEvent, Draw, Errno, Fault};
use crate::model::link::Latency;
use crate::model::os_error;
use crate::model::random::{Chance, DecisionKind, Ratio, StreamId, StreamName, mix};

/// The name of a disk's decision, as [`Draw`] passes it.
struct DiskDecisionName(&'static str);

impl From<DiskDecisionName> for DecisionKind {
    fn from(name: DiskDecisionName) -> DecisionKind {
        DecisionKind::from_name(name.0).expect("the disk names its decisions by `FaultKind` and `DiskDetail`")
    }
}

/// The random decisions of a disk, drawn from its node's stream.
struct Draws<'a> {
    chance: &'a mut Chance,
    stream: StreamId,
}

impl Draw for Draws<'_> {
    fn below(&mut self, kind: &'static str, n: u64) -> u64 {
        self.chance.below(self.stream, DiskDecisionName(kind), n)
    }

    fn chance(&mut self, kind: &'static str, p: Ratio) -> bool {
        self.chance.chance(self.stream, DiskDecisionName(kind), p)
    }

    fn latency(&mut self, kind: &'static str, latency: &Latency) -> Duration {
        Duration::from_nanos(match latency {
            Latency::Constant(delay) => crate::model::link::nanos(*delay),
            _ => self
                .chance
                .decide(self.stream, DiskDecisionName(kind), latency.least(), |raw| latency.at(raw)),
        })
    }
}

/// Calls `act` with the disk of the running node.
pub(crate) fn with_disk<R>(act: impl FnOnce(&mut Disk, &mut dyn Draw, u64) -> R) -> io::Result<R> {
    CONTEXT.with(|context| {
        if context.fenced.get() {
            return Err(fenced_error());
        }
        Ok(context.world.borrow_mut().with_disk(context.node.get(), act))
    })
}

/// Wakes the tasks that wait for the running node to begin a sync.
pub(crate) fn announce_sync() {
    let watchers = CONTEXT.with(|context| {
        std::mem::take(&mut context.world.borrow_mut().nodes[context.node.get().index()].sync_watchers)
    });
    watchers.into_iter().for_each(|watcher| _ = watcher.send(()));
}

impl WorldState {
    /// Completes what is due on a node's disk, calls `act` with the disk, and records the disk's events.
    pub(crate) fn with_disk<R>(
        &mut self,
        node: NodeId,
        act: impl FnOnce(&mut Disk, &mut dyn Draw, u64) -> R,
    ) -> R {
        let mut disk = self.take_disk(node);
        let stream = self.nodes[node.index()].disk_stream;
        let result = act(&mut disk, &mut Draws { stream, chance: &mut self.chance }, self.now);
        self.put_disk(node, disk);
        result
    }

    /// Takes a node's disk out of the world, for a caller that must not borrow the world while it uses the
    /// disk.
    pub(crate) fn take_disk(&mut self, node: NodeId) -> Box<Disk> {
        let state = &mut self.nodes[node.index()];
        let mut disk = state.disk.take().unwrap_or_else(|| {
            let mut disk = Box::new(Disk::numbered(DiskConfig::default(), node.index() as u32));
            disk.record_events(true);
            disk.record_details(self.trace.is_some());
            disk
        });
        if state.disk_stream == StreamId::NONE {
            let name = &state.name;
            state.disk_stream = self.chance.open(mix(state.key ^ 0x6469_736b), || StreamName::Disk(name));
        }
        if let Some(log) = &mut state.observed.write_log {
            log.advance_to(self.now);
            disk.write_log.get_or_insert_with(|| log.clone());
        }
        disk.settle(self.now, &mut Draws { stream: state.disk_stream, chance: &mut self.chance });
        disk
    }

    pub(crate) fn put_disk(&mut self, node: NodeId, mut disk: Box<Disk>) {
        disk.drain_events(|event, detail| self.record_disk(node, event, detail));
        if self.trace.is_some() {
            self.search_disk(node, &disk);
        }
        self.nodes[node.index()].disk = Some(disk);
    }

    fn record_disk(&mut self, node: NodeId, event: &DiskEvent, detail: Option<&str>) {
        if let Some(kind) = event.fault.map(Fault::kind) {
            self.activity.add_fault("disk fault");
            if !self.activity.disk_faults.contains(&kind) {
                self.activity.disk_faults.push(kind);
            }
        }
        // A sync can report an EIO whose fault struck before the node last started.
        let is_disk_error = |errno| errno == Errno::NoSpace as i32 || errno == Errno::Io as i32;
        let is_harmful =
            |fault: &Fault| !matches!(fault, Fault::ShortRead | Fault::ShortWrite | Fault::Stall(_));
        // A write that fills the disk returns a smaller count instead of an error.
        let has_filled =
            event.op == "write" && event.fault.is_none() && event.result.is_ok_and(|count| count < event.len);
        if event.fault.as_ref().is_some_and(is_harmful)
            || event.result.is_err_and(is_disk_error)
            || has_filled
        {
            self.nodes[node.index()].observed.had_disk_fault = true;
        }
        self.nodes[node.index()].observed.syncs += u64::from(event.op == "sync_file");
        let result = event.result.unwrap_or_else(|errno| u64::MAX - u64::from(errno.unsigned_abs()));
        let a = crate::model::random::name_hash(&event.path) ^ crate::model::random::name_hash(event.op);
        self.record(code::DISK, node, a, mix(event.offset) ^ mix(event.len ^ 1) ^ result, |line, _| {
            line.text("op", event.op)
                .text("path", &event.path)
                .field("offset", event.offset)
                .field("len", event.len);
            match event.result {
                // That of `open` is a handle.
                Ok(_) if event.op == "open" => line.field("result", 0),
                Ok(count) => line.field("result", count),
                Err(errno) => line.text("error", &os_error::from_linux(errno).to_string()),
            };
            if let Some(detail) = detail {
                line.text(if matches!(event.op, "read" | "write") { "payload" } else { "message" }, detail);
            }
            if let Some(fault) = &event.fault {
                line.text("fault", &format!("{fault:?}"));
            }
        });
    }
}
