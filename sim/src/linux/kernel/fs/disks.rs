//! Finds the disk that has a file: that of the running node, or that of a shared volume.
//!
//! A shared volume is the disk of a node without a program. The index of that node is in the upper half of its inode numbers,
//! and in its paths, which begin with [`VOLUMES`] both on the disk and in the lower layer. No program sees those.

use std::borrow::Cow;
use std::path::PathBuf;

use super::with_disk;
use crate::engine::containers::MountPoint;
use crate::engine::events::{self, DiskOperation};
use crate::engine::{CONTEXT, fenced_error, with_world};
use crate::linux::kernel::failure::{Result, ensure};
use crate::linux::kernel::running_node;
use crate::model::container::below;
use crate::model::disk::{Change, Disk, Done, Draw, Handle, Request, SystemWrite};
use crate::{NodeId, fs, time};

pub(super) const VOLUMES: &str = "/dev/volumes/";

/// A shared volume; `None` for the disk of the running node.
pub(super) type DiskId = Option<NodeId>;

pub(super) fn of_inode(number: u64) -> DiskId {
    (number >> 32 != 0).then(|| NodeId::at((number >> 32) as usize))
}

/// Takes a path of a disk or of the lower layer.
pub(super) fn of_origin(path: &str) -> DiskId {
    path.strip_prefix(VOLUMES)?.split('/').next()?.parse().ok().map(NodeId::at)
}

fn of_handle(handle: Handle) -> DiskId {
    let node = NodeId::at(handle.disk_number());
    with_world(|world| world.executables.containers.volumes.contains_key(&node)).then_some(node)
}

fn with_volume<R>(volume: NodeId, act: impl FnOnce(&mut Disk, &mut dyn Draw, u64) -> R) -> Result<R> {
    if CONTEXT.with(|context| context.fenced.get()) {
        return Err(fenced_error().into());
    }
    Ok(with_world(|world| world.with_disk(volume, act)))
}

/// Calls `act` with a disk. No time passes, and no fault occurs.
pub(super) fn with<R>(disk: DiskId, act: impl FnOnce(&mut Disk) -> R) -> Result<R> {
    match disk {
        None => with_disk(act),
        Some(volume) => with_volume(volume, |disk, _, _| act(disk)),
    }
}

/// Calls `act` with the disk that has an inode.
pub(super) fn with_disk_of<R>(number: u64, act: impl FnOnce(&mut Disk) -> R) -> Result<R> {
    with(of_inode(number), act)
}

/// Records that the running node has met a failing or full disk, which excuses a later exit of its program.
pub(super) fn note_disk_fault() {
    let node = running_node();
    with_world(|world| world.nodes[node.index()].observed.had_disk_fault = true);
}

/// Searches the mount points of the running node, inner ones first.
fn find_mount<R>(test: impl Fn(&MountPoint) -> Option<R>) -> Option<R> {
    let node = running_node();
    with_world(|world| {
        world.executables.containers.mount_points.iter().rev().filter(|it| it.node == node).find_map(test)
    })
}

/// Returns the inode of a shared volume that is mounted at a path.
pub(super) fn mounted_at(path: &str) -> Option<u64> {
    find_mount(|it| (it.target == path).then_some(it.number))
}

/// Translates a path of the running node to one of a disk.
pub(super) fn path_on_disk(path: &str) -> Cow<'_, str> {
    find_mount(|it| Some([&it.path, below(path, &it.target)?].concat())).map_or(path.into(), Cow::from)
}

/// Translates a path of a disk to one of the running node.
pub(super) fn path_on_node(path: &str) -> String {
    find_mount(|it| Some([&it.target, below(path, &it.path)?].concat())).unwrap_or_else(|| path.to_owned())
}

/// Returns the inode that a disk has at a path of the running node.
pub(super) fn number_at(path: &str) -> Result<u64> {
    let path = path_on_disk(path);
    Ok(with(of_origin(&path), |disk| disk.number(&*path))??)
}

/// Returns the inode that hides a path of the lower layer.
pub(super) fn copy_of(origin: &str) -> Result<Option<u64>> {
    with(of_origin(origin), |disk| disk.copy_of(origin))
}

/// Translates the paths of a request, and returns its disk.
fn route(request: &mut Request) -> DiskId {
    use Change::{
        Append, CreateDir, Open, RemoveDir, RemoveFile, Rename, SetLen, SyncDir, SyncFile, Write, WriteAll,
    };
    let translate = |path: &mut PathBuf| {
        let Cow::Owned(new) = path_on_disk(path.to_str()?) else { return None };
        *path = PathBuf::from(&new);
        of_origin(&new)
    };
    match request {
        Request::Create { request, .. } => route(request),
        Request::Change(
            Open(path, _) | SyncDir(path) | CreateDir(path) | RemoveFile(path) | RemoveDir(path),
        )
        | Request::Symlink { path, .. }
        | Request::MakeNode { path, .. }
        | Request::LinkUnnamed { to: path, .. } => translate(path),
        Request::Change(Rename(one, other))
        | Request::HardLink { from: one, to: other }
        | Request::Exchange { one, other } => translate(one).and(translate(other)),
        Request::Change(
            Write(handle, ..)
            | WriteAll(handle, ..)
            | Append(handle, _)
            | SetLen(handle, _)
            | SyncFile(handle),
        )
        | Request::Write(SystemWrite { handle, .. })
        | Request::SyncData(handle)
        | Request::SyncRange { handle, .. } => of_handle(*handle),
        Request::SyncEverything => None,
    }
}

/// Carries out a request that has paths of the running node.
pub(super) async fn request(mut request: Request) -> Result<Done> {
    let volume = route(&mut request);
    let mut completions = Vec::new();
    if events::are_awaited()
        && let Some(operation) = DiskOperation::of(&request)
    {
        let path = with(volume, |disk| request.path(disk))?;
        completions = Box::pin(events::announce_change(running_node(), operation, path)).await;
    }
    let done = match volume {
        None => fs::request(request).await.map_err(Into::into),
        Some(volume) => Box::pin(request_on(volume, request)).await,
    };
    if !completions.is_empty() {
        Box::pin(events::announce_completion(completions)).await;
    }
    done
}

pub(super) async fn change(change: Change) -> Result<Done> {
    request(Request::Change(change)).await
}

/// The time passes first, so that a node that stops leaves nothing in flight on a disk that keeps running.
async fn request_on(volume: NodeId, request: Request) -> Result<Done> {
    let latency =
        with(Some(volume), |disk| if request.syncs() { disk.config().sync } else { disk.config().write })?;
    time::true_sleep(std::time::Duration::from_nanos(latency.least())).await;
    if !request.syncs() && !matches!(request, Request::Change(Change::Open(..))) {
        with_world(|world| world.take_over_volume(volume, running_node()));
    }
    Ok(with_volume(volume, |disk, draw, now| {
        let ticket = disk.submit(request, now, draw);
        disk.finish(ticket, draw)
    })??)
}

/// Syncs all disks that the running node has mounted.
pub(super) async fn sync_all() -> Result<()> {
    for volume in with_world(|world| world.executables.containers.volumes.clone()).into_keys() {
        if find_mount(|it| of_inode(it.number).filter(|own| *own == volume)).is_some() {
            request_on(volume, Request::SyncEverything).await?;
        }
    }
    request(Request::SyncEverything).await.map(drop)
}

/// Returns the names that a disk has in a directory.
pub(super) async fn names(number: u64, path: &str) -> Result<Vec<String>> {
    if of_inode(number).is_none() {
        return Ok(fs::read_dir(path).await?.into_iter().map(|entry| entry.name).collect());
    }
    pass_read_time().await;
    Ok(with_disk_of(number, |disk| disk.entries(number))??.iter().map(|(name, _)| name.to_string()).collect())
}

async fn pass_read_time() {
    _ = fs::metadata("/").await;
}

/// An open file of a disk.
pub(super) struct DiskFile {
    /// `None` on a shared volume.
    own: Option<fs::File>,
    pub(super) handle: Handle,
    pub(super) number: u64,
}

impl DiskFile {
    pub(super) fn new(handle: Handle) -> Result<DiskFile> {
        let disk = of_handle(handle);
        let own = disk.is_none().then(|| fs::File::from_handle(handle));
        Ok(DiskFile { own, handle, number: with(disk, |disk| disk.number_of_open(handle))?? })
    }

    /// Fails unless the running node can use it. `owner` has its disk.
    pub(super) fn check_node(&self, owner: NodeId) -> Result<()> {
        ensure(self.own.is_none() || running_node() == owner, libc::EBADF)
    }

    pub(super) async fn read_at(&self, bytes: &mut [u8], offset: u64) -> Result<usize> {
        if let Some(file) = &self.own {
            return Ok(file.read_at(bytes, offset).await?);
        }
        pass_read_time().await;
        with_disk_of(self.number, |disk| disk.peek(self.number, offset, bytes))
    }
}

impl Drop for DiskFile {
    /// A crash closes the files of the node's own disk only.
    fn drop(&mut self) {
        let Some(volume) = of_inode(self.number) else { return };
        _ = CONTEXT.try_with(|context| {
            if let Ok(mut world) = context.world.try_borrow_mut()
                && world.executables.containers.volumes.contains_key(&volume)
            {
                world.with_disk(volume, |disk, _, _| disk.close(self.handle));
            }
        });
    }
}
