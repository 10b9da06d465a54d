//! Tests of what only the kernel can reach: links, special files, inodes and the sync of a whole disk.

use super::{
    Calm, Disk, DiskConfig, Draw, Errno, Fault, FaultRule, FileType, Inode, OpenOptions, PowerLoss, Request,
};
use crate::model::link::Latency;
use crate::model::random::{Ratio, mix};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

/// Pseudo-random decisions without latency.
struct Dice(u64);

impl Draw for Dice {
    fn below(&mut self, _: &'static str, n: u64) -> u64 {
        self.0 += 1;
        mix(self.0) % n
    }
    fn chance(&mut self, kind: &'static str, _: Ratio) -> bool {
        self.below(kind, 2) == 1
    }
    fn latency(&mut self, _: &'static str, _: &Latency) -> Duration {
        Duration::from_millis(1)
    }
}

fn run(disk: &mut Disk, request: Request) -> io::Result<()> {
    let ticket = disk.submit(request, 0, &mut Calm);
    disk.finish(ticket, &mut Calm).map(drop)
}

fn link(disk: &mut Disk, from: &str, to: &str) -> io::Result<()> {
    run(disk, Request::HardLink { from: from.into(), to: to.into() })
}

fn exchange(disk: &mut Disk, one: &str, other: &str) -> io::Result<()> {
    run(disk, Request::Exchange { one: one.into(), other: other.into() })
}

fn write(disk: &mut Disk, path: &str, data: &[u8]) {
    let handle = disk.open(path, OpenOptions::new().write(true).create(true), &mut Calm).unwrap();
    disk.write_all_at(handle, data, 0, &mut Calm).unwrap();
    disk.close(handle);
}

fn inode(disk: &Disk, path: &str) -> Inode {
    disk.inode(disk.number(path).unwrap()).unwrap()
}

#[track_caller]
fn fails(result: io::Result<()>, errno: Errno) {
    assert_eq!(crate::model::os_error::to_linux(&result.unwrap_err()), Some(errno as i32));
}

/// Returns all paths with their inodes, and checks link counts, current paths and the space in use.
fn survey(disk: &Disk) -> BTreeMap<String, Inode> {
    let mut found = BTreeMap::new();
    let mut open = vec![(String::new(), disk.inode(0).unwrap())];
    while let Some((above, directory)) = open.pop() {
        let before = open.len();
        for (name, inode) in disk.entries(directory.number).unwrap() {
            assert_eq!(disk.child(directory.number, &name).unwrap(), Some(inode));
            found.insert(format!("{above}/{name}"), inode);
            if inode.file_type == FileType::Directory {
                open.push((format!("{above}/{name}"), inode));
            }
        }
        assert_eq!(directory.links as usize, 2 + open.len() - before);
    }
    let mut lengths = BTreeMap::new();
    for inode in found.values() {
        assert_eq!(found[&*disk.current_path(inode.number).unwrap()], *inode);
        let names = found.values().filter(|other| other.number == inode.number).count();
        assert_eq!(names, if inode.file_type == FileType::Directory { 1 } else { inode.links as usize });
        if inode.file_type == FileType::Regular {
            lengths.insert(inode.number, inode.length);
        }
    }
    assert_eq!(disk.used(), lengths.values().sum::<u64>());
    found
}

#[test]
fn hard_links_share_content_and_space() {
    let mut disk = Disk::default();
    write(&mut disk, "/a", b"old");
    link(&mut disk, "/a", "/b").unwrap();
    write(&mut disk, "/b", b"newer");
    disk.rename("/a", "/b", &mut Calm).unwrap();
    assert_eq!(survey(&disk).len(), 2, "a rename between two links of a file does nothing");
    assert_eq!(disk.content("/a").unwrap(), b"newer");
    fails(link(&mut disk, "/a", "/b"), Errno::Exists);
    fails(link(&mut disk, "/c", "/d"), Errno::NoEntry);
    fails(link(&mut disk, "/", "/d"), Errno::NotPermitted);

    let number = disk.number("/a").unwrap();
    let handle = disk.open("/a", OpenOptions::new().read(true), &mut Calm).unwrap();
    disk.remove_file("/a", &mut Calm).unwrap();
    assert_eq!(disk.current_path(number).as_deref(), Some("/b"));
    disk.remove_file("/b", &mut Calm).unwrap();
    assert_eq!((disk.inode(number).unwrap().links, disk.current_path(number), disk.used()), (0, None, 5));
    disk.close(handle);
    assert_eq!((disk.inode(number), disk.used()), (None, 0));
}

#[test]
fn each_link_is_durable_with_its_directory() {
    let mut disk = Disk::default();
    write(&mut disk, "/a", b"data");
    disk.create_dir("/d", &mut Calm).unwrap();
    run(&mut disk, Request::SyncEverything).unwrap();
    link(&mut disk, "/a", "/d/b").unwrap();
    assert!(disk.is_durable("/a").unwrap() && !disk.is_durable("/d/b").unwrap());
    assert_eq!(disk.durable_view().content("/d/b"), None);
    disk.sync_dir("/d", &mut Calm).unwrap();
    assert_eq!(disk.durable_view().certain("/d/b"), Some(&b"data"[..]));
    link(&mut disk, "/a", "/c").unwrap();
    disk.power_loss(PowerLoss::LoseAll, 0, &mut Calm);
    assert_eq!(Vec::from_iter(survey(&disk).into_keys()), ["/a", "/d", "/d/b"]);
}

#[test]
fn special_files_keep_their_type_target_and_attributes() {
    let mut disk = Disk::default();
    run(&mut disk, Request::Symlink { target: "../there".into(), path: "/link".into() }).unwrap();
    fails(run(&mut disk, Request::Symlink { target: String::new(), path: "/x".into() }), Errno::NoEntry);
    for (path, file_type) in [("/socket", FileType::Socket), ("/fifo", FileType::Fifo)] {
        run(&mut disk, Request::MakeNode { path: path.into(), file_type }).unwrap();
        assert_eq!(inode(&disk, path).file_type, file_type);
    }
    let number = disk.number("/link").unwrap();
    disk.attributes_mut(number).unwrap().mode = Some(0o777);
    fails(disk.child(number, "x").map(drop), Errno::NotDir);
    disk.sync_dir("/", &mut Calm).unwrap();
    let before = survey(&disk);
    disk.remove_file("/fifo", &mut Calm).unwrap();
    disk.power_loss(PowerLoss::LoseAll, 0, &mut Calm);
    assert_eq!(survey(&disk), before);
    assert_eq!(disk.link_target(number).as_deref(), Some("../there"));
    assert_eq!((before["/link"].length, before["/link"].attributes.mode), (8, Some(0o777)));
}

#[test]
fn exchange_swaps_any_two_nodes_that_are_not_nested() {
    let mut disk = Disk::default();
    disk.create_dir_all("/d/e", &mut Calm).unwrap();
    write(&mut disk, "/f", b"file");
    fails(exchange(&mut disk, "/d", "/d/e"), Errno::Invalid);
    fails(exchange(&mut disk, "/d/e", "/d"), Errno::Invalid);
    fails(exchange(&mut disk, "/f", "/missing"), Errno::NoEntry);
    exchange(&mut disk, "/f", "/d").unwrap();
    assert_eq!(Vec::from_iter(survey(&disk).into_keys()), ["/d", "/f", "/f/e"]);
    assert_eq!(disk.content("/d").unwrap(), b"file");
}

#[test]
fn a_store_from_before_the_disk_was_filled_takes_no_freed_block() {
    let mut disk = Disk::new(DiskConfig::default());
    write(&mut disk, "/f", b"");
    let handle = disk.open("/f", OpenOptions::new().write(true), &mut Calm).unwrap();
    disk.set_len(handle, 8192, &mut Calm).unwrap();
    let number = disk.number("/f").unwrap();
    disk.leave_blocks(Some(1));
    disk.poke_earlier(number, 0, b"x");
    assert!(disk.poke(number, 4096, b"x"));
    assert_eq!(disk.free_bytes(), Some(0));
}

#[test]
fn pokes_are_unsynced_writes_within_the_length() {
    let mut disk = Disk::new(DiskConfig { block_size: 4, capacity: Some(16), ..DiskConfig::default() });
    write(&mut disk, "/f", b"0123456789");
    run(&mut disk, Request::SyncEverything).unwrap();
    disk.drop_caches();
    let number = disk.number("/f").unwrap();
    disk.poke(number, 7, b"abcdef");
    disk.poke(number, 11, b"x");
    let mut buffer = [0; 12];
    assert_eq!(disk.peek(number, 1, &mut buffer), 9);
    assert_eq!((&buffer[..9], disk.free_bytes()), (&b"123456abc"[..], Some(6)));
    disk.power_loss(PowerLoss::LoseAll, 0, &mut Calm);
    assert_eq!(disk.content("/f").unwrap(), b"0123456789");
}

#[test]
fn sync_of_everything_covers_what_preceded_it() {
    let mut disk = Disk::default();
    for path in ["/failing", "/kept", "/removed"] {
        write(&mut disk, path, b"old");
    }
    disk.fault(FaultRule::new(Fault::SyncError).under("/failing"));
    let ticket = disk.submit(Request::SyncEverything, 0, &mut Dice(0));
    write(&mut disk, "/kept", b"new");
    write(&mut disk, "/late", b"new");
    disk.remove_file("/removed", &mut Calm).unwrap();
    fails(disk.finish(ticket, &mut Calm).map(drop), Errno::Io);
    survey(&disk);
    let view = disk.durable_view();
    let found = ["/failing", "/kept", "/removed", "/late"].map(|path| view.content(path));
    assert_eq!(found, [Some(&b""[..]), Some(b"old"), Some(b"old"), None]);

    disk.submit(Request::SyncEverything, 0, &mut Dice(0));
    disk.remove_file("/late", &mut Calm).unwrap();
    disk.process_crash(0, &mut Calm);
    survey(&disk);
}

/// Makes a random change that leaves each file a name. It may fail.
fn shuffle(disk: &mut Disk, dice: &mut Dice) {
    let found = survey(disk);
    let mut pick = |paths: Vec<&str>| paths[dice.below("", paths.len() as u64) as usize].to_owned();
    let [one, other] = [(); 2].map(|()| pick(found.keys().map(String::as_str).collect()));
    let directories = found.iter().filter(|(_, inode)| inode.file_type == FileType::Directory);
    let directory = pick(directories.map(|(path, _)| path.as_str()).chain(["/."]).collect());
    let new = format!("{directory}/{}", dice.below("", 1 << 20));
    let spare = |path: &str| found[path].file_type == FileType::Regular && found[path].links > 1;
    let _ = match dice.below("", 9) {
        0 | 1 => link(disk, &one, &new),
        2 | 3 if spare(&one) => disk.remove_file(one, &mut Calm),
        4 if spare(&other) => disk.rename(one, other, &mut Calm),
        5 => disk.rename(one, new, &mut Calm),
        6 => exchange(disk, &one, &other),
        7 => disk.create_dir(new, &mut Calm),
        8 => disk.sync_dir(directory, &mut Calm),
        _ => disk.remove_dir(directory, &mut Calm),
    };
}

#[test]
fn file_that_always_has_a_name_survives_any_power_loss() {
    for seed in 0..600 {
        let mut dice = Dice(seed << 32);
        let mut disk = Disk::default();
        for path in ["/a", "/b", "/c"] {
            write(&mut disk, path, path.as_bytes());
        }
        run(&mut disk, Request::SyncEverything).unwrap();
        for _ in 0..3 {
            for _ in 0..dice.below("", 30) {
                shuffle(&mut disk, &mut dice);
            }
            let view = disk.durable_view();
            disk.power_loss(PowerLoss::Mixed, 0, &mut dice);
            let found = survey(&disk);
            let contents: BTreeSet<_> = found.keys().filter_map(|path| disk.content(path).ok()).collect();
            assert_eq!(Vec::from_iter(contents), [b"/a", b"/b", b"/c"], "seed {seed}");
            for (path, entry) in view.entries.iter().filter(|(_, entry)| entry.certain) {
                assert!(found.contains_key(path), "seed {seed}: {path}");
                assert_eq!(disk.content(path).ok(), entry.content, "seed {seed}: {path}");
            }
        }
    }
}

/// Bytes only grow here, so a durable byte that is less than a synced one is a lost write.
#[test]
fn syncs_of_ranges_and_of_the_file_never_undo_each_other() {
    for seed in 0..500 {
        let (mut dice, mut pages) = (Dice(seed << 20), super::pages::Pages::new(4));
        let (mut promised, mut in_flight) = ([0_u8; 32], Vec::<(u64, Vec<u8>)>::new());
        for step in 1..60_u8 {
            let at = dice.below("", 32) as usize;
            match dice.below("", 8) {
                0 => {
                    pages.begin_sync(step.into());
                    in_flight.push((step.into(), pages.content()));
                }
                1 if !in_flight.is_empty() => {
                    let (id, content) = in_flight.remove(at % in_flight.len());
                    pages.finish_sync(id, |_, _| true);
                    promised.iter_mut().zip(content).for_each(|(old, new)| *old = new.max(*old));
                }
                2 => {
                    pages.set_len(at as u64);
                    promised[at..].fill(0);
                    in_flight.iter_mut().for_each(|(_, content)| content.truncate(at));
                }
                kind => {
                    pages.write(at as u64, &[step]);
                    if kind > 5 {
                        pages.sync_range(&(at as u64..at as u64 + 1), |_, _| true);
                        promised[at] = step;
                    }
                }
            }
            let durable = pages.durable().into_iter().chain(std::iter::repeat(0));
            assert!(durable.zip(promised).all(|(has, least)| has >= least), "seed {seed}, step {step}");
        }
        pages.begin_sync(99);
        pages.finish_sync(99, |_, _| true);
        assert_eq!(pages.durable(), pages.content(), "seed {seed}");
    }
}
