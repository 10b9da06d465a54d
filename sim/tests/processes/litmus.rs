//! Litmus tests for the ext4 model: each checks the exact set of disk states that a power loss can
//! leave after a short sequence of file operations.
//!
//! A state lists the files with run-length encoded contents: `f=a100z50` is a file `f` with 100 `a`
//! bytes and 50 zeros, and `f*` is executable. The expected sets include every state observed in
//! copies of a real, mounted ext4 image.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt, PermissionsExt};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass_sim::chance::Ratio;
use stormglass_sim::fs::FileSystem;
use stormglass_sim::{World, time};

use crate::run;

const SECOND: Duration = Duration::from_secs(1);
const TRIALS: usize = 150;

/// Performs a step such as `write:FILE:OFFSET:LENGTH:BYTE`.
fn perform(step: &str) -> io::Result<()> {
    let words = Vec::from_iter(step.split(':'));
    let path = words[1];
    let number = |index: usize| words[index].parse::<usize>().unwrap();
    let open = |flags| File::options().read(true).write(true).custom_flags(libc::O_CREAT | flags).open(path);
    let write = |flags| open(flags)?.write_all_at(words[4].repeat(number(3)).as_bytes(), number(2) as u64);
    match words[0] {
        "write" => write(0)?,
        "rewrite" => write(libc::O_TRUNC)?,
        "dsync" => write(libc::O_DSYNC)?,
        "cut" => open(0)?.set_len(number(2) as u64)?,
        "fsync" => File::open(path)?.sync_all()?,
        "fdatasync" => File::open(path)?.sync_data()?,
        "move" => fs::rename(path, words[2])?,
        "remove" => fs::remove_file(path)?,
        "chmod" => fs::set_permissions(path, fs::Permissions::from_mode(0o755))?,
        // SAFETY: `fallocate` takes no pointers.
        "allocate" => assert_eq!(unsafe { libc::fallocate(open(0)?.as_raw_fd(), 0, 0, number(2) as _) }, 0),
        // SAFETY: the stores lie within the new mapping.
        "map" => unsafe {
            let file = open(0)?;
            let start = libc::mmap(
                std::ptr::null_mut(),
                number(3),
                libc::PROT_WRITE,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                number(2) as _,
            );
            assert_ne!(start, libc::MAP_FAILED);
            start.write_bytes(words[4].as_bytes()[0], number(3));
        },
        verb => panic!("unknown step {verb}"),
    }
    Ok(())
}

fn state() -> io::Result<String> {
    let mut files = Vec::new();
    for entry in fs::read_dir(".")? {
        let entry = entry?;
        let mark = if entry.metadata()?.permissions().mode() & 0o100 == 0 { "" } else { "*" };
        let mut text = format!("{}{mark}=", entry.file_name().display());
        for run in fs::read(entry.path())?.chunk_by(u8::eq) {
            text += &format!("{}{}", if run[0] == 0 { 'z' } else { run[0].into() }, run.len());
        }
        files.push(text);
    }
    files.sort();
    Ok(if files.is_empty() { "nothing".to_owned() } else { files.join(" ") })
}

#[derive(Clone, Copy)]
struct Litmus {
    synced: &'static str,
    unsynced: &'static str,
}

impl Litmus {
    /// Repeatedly runs the file operations and cuts the power after `age`, with torn writes
    /// disabled. Returns the distinct disk states found after restarting.
    async fn states(self, world: World, age: Duration, trials: usize) -> BTreeSet<String> {
        let states = Arc::new(Mutex::new(BTreeSet::new()));
        let seen = states.clone();
        let node = world.process(&format!("age-{}", age.as_secs()), move || {
            if std::env::set_current_dir("/d").is_ok() {
                seen.lock().unwrap().insert(state()?);
                fs::remove_dir_all("/d")?;
            }
            fs::create_dir("/d")?;
            std::env::set_current_dir("/d")?;
            self.synced.split_whitespace().try_for_each(perform)?;
            // SAFETY: `syncfs` takes no pointers.
            assert_eq!(unsafe { libc::syncfs(File::open(".")?.as_raw_fd()) }, 0);
            self.unsynced.split_whitespace().try_for_each(perform)?;
            std::thread::sleep(3600 * SECOND);
            io::Result::Ok(())
        });
        world.disk(node, |disk| disk.configure(|config| config.torn = Ratio::ZERO));
        for _ in 0..=trials {
            world.restart(node);
            time::sleep(age).await;
            assert_eq!(world.errors(), [""; 0]);
            world.power_off(node);
        }
        states.lock().unwrap().clone()
    }

    /// Checks that power losses after 1 s produce exactly the `expected` states, and that after 41
    /// s, when everything has been written back, they produce only `expected[0]`.
    fn check(self, expected: &'static [&'static str]) {
        run(1, |world| async move {
            let all = BTreeSet::from_iter(expected.iter().map(|state| (*state).to_owned()));
            assert_eq!(self.states(world, SECOND, TRIALS).await, all);
            assert_eq!(Vec::from_iter(self.states(world, 41 * SECOND, 8).await), expected[..1]);
        })
        .unwrap();
    }
}

#[test]
fn append_in_a_block() {
    Litmus { synced: "write:f:0:100:a", unsynced: "write:f:100:50:b" }.check(&[
        "f=a100b50",
        "f=a100",
        "f=a100z50",
    ]);
}

#[test]
fn append_two_blocks() {
    Litmus { synced: "write:f:0:4096:a", unsynced: "write:f:4096:4096:b write:f:8192:4096:c" }.check(&[
        "f=a4096b4096c4096",
        "f=a4096",
        "f=a4096b4096",
        "f=a4096z4096c4096",
    ]);
}

#[test]
fn overwrite() {
    Litmus { synced: "write:f:0:8192:a", unsynced: "write:f:0:4096:b write:f:4096:4096:c" }.check(&[
        "f=b4096c4096",
        "f=a8192",
        "f=a4096c4096",
        "f=b4096a4096",
    ]);
}

#[test]
fn mmap() {
    Litmus { synced: "write:f:0:8192:a", unsynced: "map:f:0:4096:b map:f:4096:4096:c" }.check(&[
        "f=b4096c4096",
        "f=a8192",
        "f=a4096c4096",
        "f=b4096a4096",
    ]);
}

#[test]
fn new_file() {
    Litmus { synced: "", unsynced: "write:f:0:36:b" }.check(&["f=b36", "nothing", "f="]);
}

#[test]
fn replace_by_rename() {
    Litmus { synced: "write:f:0:36:a", unsynced: "write:t:0:36:b move:t:f" }.check(&[
        "f=b36",
        "f=a36",
        "f=a36 t=",
        "f=a36 t=b36",
    ]);
}

#[test]
fn create_by_rename() {
    Litmus { synced: "", unsynced: "write:t:0:36:b move:t:f" }
        .check(&["f=b36", "nothing", "f=", "t=", "t=b36"]);
}

#[test]
fn replace_by_truncation() {
    Litmus { synced: "write:f:0:36:a", unsynced: "rewrite:f:0:36:b" }.check(&["f=b36", "f=a36", "f="]);
}

#[test]
fn replace_by_truncation_and_commit() {
    Litmus { synced: "write:f:0:36:a", unsynced: "rewrite:f:0:36:b fsync:." }.check(&["f=b36"]);
}

#[test]
fn fsync_without_the_directory() {
    Litmus { synced: "", unsynced: "write:f:0:36:b fsync:f" }.check(&["f=b36"]);
}

#[test]
fn dsync_without_the_directory() {
    Litmus { synced: "", unsynced: "dsync:f:0:36:b" }.check(&["f=b36"]);
}

#[test]
fn fsync_then_rename() {
    Litmus { synced: "write:f:0:36:a", unsynced: "write:t:0:36:b fsync:t move:t:f" }
        .check(&["f=b36", "f=a36 t=b36"]);
}

#[test]
fn rename_then_fsync_of_it() {
    Litmus { synced: "write:t:0:36:a", unsynced: "move:t:f write:f:36:36:b fsync:f" }.check(&["f=a36b36"]);
}

#[test]
fn rename_then_fsync_of_another() {
    Litmus { synced: "write:t:0:36:a write:g:0:1:a", unsynced: "move:t:f write:g:1:1:b fsync:g" }
        .check(&["f=a36 g=a1b1"]);
}

#[test]
fn rename_then_fdatasync_of_an_append() {
    Litmus { synced: "write:t:0:36:a write:g:0:1:a", unsynced: "move:t:f write:g:1:1:b fdatasync:g" }
        .check(&["f=a36 g=a1b1"]);
}

#[test]
fn rename_then_fdatasync_of_an_overwrite() {
    Litmus { synced: "write:t:0:36:a write:g:0:1:a", unsynced: "move:t:f write:g:0:1:b fdatasync:g" }
        .check(&["f=a36 g=b1", "g=b1 t=a36"]);
}

#[test]
fn rename_then_append() {
    Litmus { synced: "write:t:0:1:a write:g:0:4096:a", unsynced: "move:t:f write:g:4096:1:b" }.check(&[
        "f=a1 g=a4096b1",
        "f=a1 g=a4096",
        "g=a4096 t=a1",
    ]);
}

#[test]
fn rename_then_remove() {
    Litmus { synced: "write:t:0:36:b write:old:0:36:a", unsynced: "move:t:new remove:old" }.check(&[
        "new=b36",
        "old=a36 t=b36",
        "new=b36 old=a36",
    ]);
}

#[test]
fn remove_in_order() {
    Litmus { synced: "write:1:0:1:a write:2:0:1:a", unsynced: "remove:1 remove:2" }.check(&[
        "nothing",
        "1=a1 2=a1",
        "2=a1",
    ]);
}

#[test]
fn rename_then_truncate() {
    Litmus { synced: "write:t:0:36:b write:log:0:36:a", unsynced: "move:t:snap cut:log:0" }.check(&[
        "log= snap=b36",
        "log=a36 t=b36",
        "log=a36 snap=b36",
    ]);
}

#[test]
fn truncate_then_fsync_of_another() {
    Litmus { synced: "write:f:0:100:a", unsynced: "cut:f:50 write:g:0:1:b fsync:g" }.check(&["f=a50 g=b1"]);
}

#[test]
fn fallocate() {
    Litmus { synced: "", unsynced: "allocate:f:8192 write:f:0:36:b" }.check(&[
        "f=b36z8156",
        "nothing",
        "f=",
        "f=z8192",
    ]);
}

#[test]
fn chmod() {
    Litmus { synced: "write:f:0:1:a", unsynced: "chmod:f" }.check(&["f*=a1", "f=a1"]);
}

#[test]
fn a_name_is_durable_long_before_its_data() {
    run(1, |world| async move {
        let states = Litmus { synced: "", unsynced: "write:f:0:36:b" }.states(world, 6 * SECOND, 30).await;
        assert_eq!(Vec::from_iter(states), ["f=", "f=b36"]);
    })
    .unwrap();
}

#[test]
fn posix_reorders_and_loses_old_changes() {
    run(1, |world| async move {
        world.set_file_system(FileSystem::Posix);
        let litmus = Litmus { synced: "write:1:0:1:a write:2:0:1:a", unsynced: "remove:1 remove:2" };
        assert!(litmus.states(world, 41 * SECOND, 50).await.contains("1=a1"));
    })
    .unwrap();
}
