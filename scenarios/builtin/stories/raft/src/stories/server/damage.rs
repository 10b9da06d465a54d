//! Files that were damaged or removed while their server was down.

use stormglass_harness::{Stage, Story};
use stormglass_raft::server::Error;
use stormglass_raft::storage::StorageError;
use stormglass_sim::chance::Stream;
use stormglass_sim::time::sleep;

use super::super::background::millis;
use super::host::{DISK_WORK, Files, Host, SEGMENT, SNAPSHOT, answer, named};

pub(super) fn stories() -> Vec<Story> {
    vec![
        Story::new(
            "raft/damaged_files",
            "A server whose files have lost synced data names the damage, does not start, and changes nothing",
            damaged,
        )
        .requires_fair_schedule(),
        Story::new(
            "raft/old_copy",
            "A follower whose directory was restored from a backup stops once its leader notices, and stays down",
            old_copy,
        )
        .requires_fair_schedule(),
    ]
}

/// The only voter has a snapshot and several segments after it. Each damage is repaired from a copy.
async fn damaged(stage: Stage) {
    // A command is much shorter than a block of the disk, or longer. A segment holds a few.
    let size = [50, 50, 6000][stage.world().stream("size").below(3) as usize];
    let host = Host::start(&stage, 1, &[1], |config| {
        (config.storage.segment, config.trusts_empty_directory) = (4 * size as u64, false);
    });
    host.leads().await;
    let newest = |files: Files| files.into_iter().rfind(|(name, _)| name.starts_with(SEGMENT));
    let length = || newest(host.files()).map_or(0, |(_, content)| content.len());
    let mut state = Vec::new();
    for number in 0..40 {
        if number == 8 {
            _ = answer(&stage, host.queue.snapshot_now()).await;
        }
        state.extend_from_slice(&vec![number; size]);
        host.submit(vec![number; size]).await;
        if number >= 18 && length() >= 4 * size {
            break;
        }
    }
    sleep(DISK_WORK).await;
    let copy = host.files();
    let is_ready = named(&copy, SEGMENT).len() >= 3 && named(&copy, SNAPSHOT).len() == 1;
    if !is_ready {
        return stage.fail("a log is divided into segments", format!("the files are {:?}", copy.keys()));
    }
    for (what, culprit, files) in stage.each("damages", damages(&copy, host.world.stream("damage"))) {
        host.replace_files(&files);
        host.restart().await;
        let is_named = matches!(
            &*host.error.borrow(),
            Some(Error::Storage(StorageError::Damaged { path, .. })) if path.ends_with(&culprit)
        );
        stage.claim(is_named, "a server refuses damaged files, and says which", || {
            format!("{what} in {culprit}: {}", host.describe())
        });
        stage.claim(host.files() == files, "a server does not change damaged files", || what.to_owned());
    }
    host.replace_files(&copy);
    host.restart().await;
    host.leads().await;
    host.check_state(&state);
}

/// The copy has a watermark that fits its log, so the follower itself sees nothing wrong.
async fn old_copy(stage: Stage) {
    let start = |id| Host::start(&stage, id, &[1, 2, 3], |config| config.trusts_empty_directory = false);
    let hosts = [1, 2, 3].map(start);
    let leader = || hosts.iter().find(|host| host.queue.leads());
    let describe = || hosts.each_ref().map(Host::describe).join("; ");
    let agree = || {
        let commit =
            |host: &Host| host.queue.status().map(|status| status.commit).filter(|commit| *commit > 0);
        leader().is_some_and(|leader| {
            hosts.iter().all(|host| commit(host).is_some() && commit(host) == commit(leader))
        })
    };
    stage.converges(millis(5000), "the servers agree under one leader", agree, describe).await;
    let (Some(leader), Some(follower)) = (leader(), hosts.iter().find(|host| !host.queue.leads())) else {
        return;
    };
    sleep(DISK_WORK).await;
    let copy = follower.files();
    _ = answer(&stage, leader.queue.submit(vec![1])).await;
    stage.converges(millis(5000), "the servers agree under one leader", agree, describe).await;
    sleep(DISK_WORK).await;

    follower.replace_files(&copy);
    follower.restart().await;
    let is_refused =
        || matches!(&*follower.error.borrow(), Some(Error::Storage(StorageError::Damaged { .. })));
    stage.converges(millis(1000), "a follower that has forgotten entries stops", is_refused, describe).await;
    follower.restart().await;
    stage.claim(is_refused(), "it does not start again with that directory", describe);
    let result = answer(&stage, leader.queue.submit(vec![2])).await;
    stage.claim(result.is_ok(), "the others continue", describe);
}

/// Returns damaged copies of the files, each with a description and the name of the file or directory that is at fault.
fn damages(files: &Files, draw: Stream) -> Vec<(&'static str, String, Files)> {
    let (segments, snapshot) = (named(files, SEGMENT), &named(files, SNAPSHOT)[0]);
    let (middle, newest) = (&segments[segments.len() - 2], &segments[segments.len() - 1]);
    let edit = |what, name: &String, change: &dyn Fn(&mut Vec<u8>)| {
        let mut files = files.clone();
        change(files.entry(name.clone()).or_default());
        (what, name.clone(), files)
    };
    let without = |what, prefix: &str, culprit: &str| {
        let mut files = files.clone();
        files.retain(|name, _| !name.starts_with(prefix));
        (what, culprit.to_owned(), files)
    };
    let below = |length: usize| draw.below(length as u64) as usize;
    let flip = |bytes: &mut [u8]| bytes[below(bytes.len())] ^= 1 << below(8);
    let later_snapshot = format!("{SNAPSHOT}{:020}", 1000);
    vec![
        edit("a flipped bit", snapshot, &|bytes| flip(bytes)),
        edit("a flipped bit", middle, &|bytes| flip(bytes)),
        edit("a flipped bit", newest, &|bytes| flip(bytes)),
        edit("a missing end", snapshot, &|bytes| bytes.truncate(below(bytes.len()))),
        edit("a missing end", middle, &|bytes| bytes.truncate(bytes.len() - 1 - below(50))),
        edit("nothing but zeros", middle, &|bytes| bytes.fill(0)),
        edit("bytes after the end", snapshot, &|bytes| bytes.extend([7; 30])),
        edit("an earlier snapshot", &later_snapshot, &|bytes| bytes.clone_from(&files[snapshot])),
        without("a missing segment", middle, "raft"),
        edit("a missing end", newest, &|bytes| bytes.truncate(below(bytes.len()))),
        edit("nothing", newest, &Vec::clear),
        edit("nothing", &"stormglass-watermark".to_owned(), &Vec::clear),
        without("a missing segment", newest, newest),
        without("a missing log", SEGMENT, newest),
        without("a missing snapshot", SNAPSHOT, "raft"),
    ]
}
