//! Access of a simulated node to its disk: begin an operation, let virtual time pass, take the result.

use crate::engine::events::{self, Completion, DiskOperation};
use crate::engine::node_disk::with_disk;
use crate::engine::{CONTEXT, crash_point};
use crate::model::disk::{Change, Disk, Done, Draw, Handle, Request, Ticket};
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

/// Calls `act` with the disk of the running node, after completing what is due.
pub(super) fn on_disk<R>(act: impl FnOnce(&mut Disk, &mut dyn Draw, u64) -> io::Result<R>) -> io::Result<R> {
    with_disk(act)?
}

/// An unfinished operation. If this is dropped, the operation still completes, and its result is dropped.
struct Begun(Option<Ticket>);

impl Drop for Begun {
    fn drop(&mut self) {
        if let Some(ticket) = self.0 {
            forget(ticket);
        }
    }
}

/// Begins an operation. Returns its duration.
pub(super) fn begin(change: Change) -> io::Result<(Ticket, Duration)> {
    let request = Request::Change(change);
    // A buffered write cannot wait, so a fault can follow it, but not hold it.
    drop(announce(&request));
    submit(request)
}

/// Announces a change if a harness waits for such events. The future completes when the change may proceed.
fn announce(request: &Request) -> Option<Pin<Box<impl Future<Output = Vec<Completion>> + use<>>>> {
    if !events::are_awaited_of_native_nodes() {
        return None;
    }
    let operation = DiskOperation::of(request)?;
    let path = with_disk(|disk, _, _| request.path(disk)).ok()?;
    let node = CONTEXT.with(|context| context.node.get());
    Some(Box::pin(events::announce_change(node, operation, path)))
}

fn submit(request: Request) -> io::Result<(Ticket, Duration)> {
    on_disk(|disk, draw, now| {
        let ticket = disk.submit(request, now, draw);
        Ok((ticket, Duration::from_nanos(ticket.due.saturating_sub(now))))
    })
}

/// Drops the result of an operation that nothing waits for any more.
pub(super) fn forget(ticket: Ticket) {
    // After a crash of the node this fails, but then the disk has dropped all results.
    let _ = with_disk(|disk, _, _| disk.forget(ticket));
}

/// Takes the result of an operation that is due.
pub(super) fn finish(ticket: Ticket) -> io::Result<Done> {
    on_disk(|disk, draw, _| disk.finish(ticket, draw))
}

/// Carries out an operation from beginning to end.
pub(super) async fn change(change: Change) -> io::Result<Done> {
    let change = Request::Change(change);
    let completions = match announce(&change) {
        Some(released) => released.await,
        None => Vec::new(),
    };
    let done = request(change).await;
    if !completions.is_empty() {
        Box::pin(events::announce_completion(completions)).await;
    }
    done
}

/// Carries out an operation of any kind from beginning to end.
pub(crate) async fn request(request: Request) -> io::Result<Done> {
    let syncs = request.syncs();
    let path = if syncs && crash_point::is_set() {
        Some(with_disk(|disk, _, _| PathBuf::from(&*request.path(disk)))?)
    } else {
        None
    };
    let (ticket, time) = submit(request)?;
    if syncs {
        crate::engine::node_disk::announce_sync();
    }
    let mut begun = Begun(Some(ticket));
    wait(time).await;
    begun.0 = None;
    let done = finish(ticket);
    if syncs && done.is_ok() {
        crash_point::reach_after_sync(path);
    }
    done
}

/// Reads from the disk: waits for the latency of a read and then calls `act`.
pub(super) async fn read<R>(
    path: &Path,
    act: impl FnOnce(&mut Disk, &mut dyn Draw) -> io::Result<R>,
) -> io::Result<R> {
    wait(on_disk(|disk, draw, now| Ok(disk.read_time(path, now, draw)))?).await;
    on_disk(|disk, draw, _| act(disk, draw))
}

/// Returns the latency of a read of an open file that begins now.
pub(super) fn read_time(handle: Handle) -> io::Result<Duration> {
    on_disk(|disk, draw, now| Ok(disk.handle_read_time(handle, now, draw)))
}

/// Waits for a duration of virtual time.
pub(super) async fn wait(time: Duration) {
    if time > Duration::ZERO {
        crate::time::true_sleep(time).await;
    }
}
