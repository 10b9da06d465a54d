//! Files of processes are on the disks of their nodes.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::FromRawFd;
use std::os::unix::fs::FileExt;
use std::time::Duration;

use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::time;

use crate::run;

/// Does what programs do with files. Each step asserts what Linux does.
fn use_files() -> io::Result<()> {
    assert_eq!(File::open("missing").unwrap_err().kind(), io::ErrorKind::NotFound);
    fs::create_dir("etc")?;
    assert_eq!(fs::create_dir("etc").unwrap_err().kind(), io::ErrorKind::AlreadyExists);
    fs::create_dir_all("data/logs")?;
    fs::write("data/a", "hello")?;
    assert_eq!(fs::read_to_string("/data/a")?, "hello");
    let mut file = OpenOptions::new().read(true).append(true).open("data/a")?;
    file.write_all(b" world")?;
    assert_eq!(file.metadata()?.len(), 11);
    file.seek(SeekFrom::Start(6))?;
    let mut rest = String::new();
    file.read_to_string(&mut rest)?;
    assert_eq!(rest, "world");
    file.set_len(5)?;
    fs::rename("data/a", "data/logs/b")?;
    let mut start = [0; 3];
    file.read_exact_at(&mut start, 1)?;
    assert_eq!(&start, b"ell", "a renamed file stays open");
    fs::copy("data/logs/b", "data/c")?;
    let mut names: Vec<_> = fs::read_dir("data")?.map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["c", "logs"]);
    assert!(fs::metadata("data/logs")?.is_dir());
    assert_eq!(fs::remove_dir("data").unwrap_err().kind(), io::ErrorKind::DirectoryNotEmpty);
    assert_eq!(fs::canonicalize("data/../data/c")?.to_str(), Some("/data/c"));
    fs::remove_dir_all("data")?;
    assert!(!fs::exists("data")?);
    Ok(())
}

#[test]
fn std_fs_behaves_as_on_linux() {
    let run = || {
        run(1, |world| async move {
            let node = world.process("node", use_files);
            time::sleep(Duration::from_secs(1)).await;
            assert_eq!(world.errors(), [""; 0]);
            assert!(!world.is_up(node), "the process has ended with its main function");
        })
    };
    let first = run();
    assert!(first.is_ok(), "{first:?}");
    assert_eq!(first, run());
    assert!(!std::path::Path::new("/data").exists(), "nothing was written to the host");
}

#[test]
fn what_is_not_synced_survives_a_crash_but_not_every_power_loss() {
    let survives = |seed: u64, loses_power: bool, syncs: bool| {
        run(seed, move |world| async move {
            let node = world.process("node", move || {
                if fs::exists("file")? {
                    assert_eq!(fs::read("file")?, [7; 100], "the file is complete");
                    return Ok(());
                }
                let mut file = File::create("file")?;
                file.write_all(&[7; 100])?;
                if syncs {
                    file.sync_all()?;
                    File::open("/")?.sync_all()?;
                }
                std::thread::sleep(Duration::from_secs(60));
                io::Result::Ok(())
            });
            time::sleep(Duration::from_secs(1)).await;
            if loses_power {
                world.power_off(node)
            } else {
                world.crash(node)
            }
            let survived =
                world.disk(node, |disk| disk.content("file")).is_ok_and(|content| content == [7; 100]);
            assert!(survived, "the file is lost");
            world.restart(node);
            time::sleep(Duration::from_secs(1)).await;
            assert!(!world.is_up(node), "the process has found the file");
        })
    };
    for seed in 0..10 {
        assert!(survives(seed, false, false).is_ok());
        assert!(survives(seed, true, true).is_ok());
    }
    assert!((0..10).any(|seed| survives(seed, true, false).is_err()));
}

#[test]
fn a_lock_excludes_a_second_opening() {
    let result = run(1, |world| async move {
        world.process("node", || {
            let [one, two] = [(); 2].map(|()| File::create("lock").unwrap());
            one.try_lock().unwrap();
            assert!(matches!(two.try_lock(), Err(std::fs::TryLockError::WouldBlock)));
            one.unlock().unwrap();
            two.try_lock().unwrap();
        });
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.errors(), [""; 0]);
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn tokio_fs_writes_to_the_disk_of_the_node() {
    let result = run(1, |world| async move {
        let node = world.process("node", || async {
            tokio::fs::write("file", "text").await?;
            let text = tokio::fs::read_to_string("file").await?;
            tokio::fs::write("copy", text).await
        });
        time::sleep(Duration::from_secs(20)).await;
        assert_eq!(world.disk(node, |disk| disk.content("copy")).unwrap(), b"text");
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn the_files_of_a_node_lie_over_those_of_this_machine() {
    const FILE: &str = "/etc/stormglass-test";
    let changes: [fn() -> io::Result<()>; 4] = [
        || fs::write(FILE, "x"),
        || fs::create_dir(FILE),
        || fs::write("new", "x").and_then(|()| fs::rename("/new", FILE)),
        || {
            fs::OpenOptions::new()
                .append(true)
                .open("/etc/hosts")
                .and_then(|mut file| io::Write::write_all(&mut file, b"\n"))
        },
    ];
    let hosts = fs::read("/etc/hosts").unwrap();
    for change in changes {
        let result = run(1, |world| async move {
            world.process("node", change);
            time::sleep(Duration::from_secs(1)).await;
            assert_eq!(world.errors(), [""; 0]);
        });
        assert!(result.is_ok(), "{result:?}");
    }
    assert!(!fs::exists(FILE).unwrap());
    assert_eq!(fs::read("/etc/hosts").unwrap(), hosts);
}

#[test]
fn threads_that_write_through_one_file_lose_nothing() {
    let result = run(1, |world| async move {
        let node = world.process("node", || {
            let log = File::create("log").unwrap();
            std::thread::scope(|scope| {
                for _ in 0..3 {
                    scope.spawn(|| (0..10).for_each(|_| (&log).write_all(b"line\n").unwrap()));
                }
            });
        });
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.disk(node, |disk| disk.content("log")).unwrap(), b"line\n".repeat(30));
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn a_write_that_returns_an_error_has_written_nothing() {
    for seed in 0..6 {
        let result = run(seed, move |world| async move {
            let node = world.process("node", move || {
                let mut file =
                    OpenOptions::new().create(true).write(true).append(seed % 2 == 0).open("log")?;
                std::thread::sleep(Duration::from_millis(20));
                let (data, mut done, mut errors) = ((0..=255).collect::<Vec<u8>>(), 0, 0);
                while done < data.len() || errors == 0 {
                    file.write(if done < data.len() { &data[done..] } else { b"x" })
                        .map_or_else(|_| errors += 1, |count| done += count);
                }
                assert_eq!((fs::read("log")?, errors), (data, 1));
                io::Result::Ok(())
            });
            time::sleep(Duration::from_millis(10)).await;
            world.disk(node, |disk| disk.fault(FaultRule::new(Fault::WriteError).once()));
            time::sleep(Duration::from_secs(1)).await;
            assert!(!world.is_up(node) && world.errors().is_empty());
        });
        assert!(result.is_ok(), "{seed}: {result:?}");
    }
}

#[test]
fn files_in_memory_have_neither_the_faults_nor_the_space_of_the_disk() {
    let result = run(1, |world| async move {
        let node = world.process("node", || {
            // SAFETY: the name is valid, and nothing else owns the new descriptor.
            let memfd = unsafe { File::from_raw_fd(libc::memfd_create(c"buffer".as_ptr(), 0)) };
            fs::create_dir("/dev/shm/folder")?;
            for file in [memfd, File::create_new("/dev/shm/folder/file")?] {
                file.set_len(5)?;
                file.write_all_at(&[1; 9000], 0)?;
                file.sync_all()?;
                file.read_exact_at(&mut [0; 9000], 0)?;
            }
            assert_eq!(fs::read_dir("/dev/shm/folder")?.count(), 1);
            assert!(free_blocks(c"/dev/shm") > 0);
            fs::remove_file("/dev/shm/folder/file")
        });
        world.disk(node, |disk| {
            for fault in [Fault::ReadError, Fault::WriteError, Fault::SyncError, Fault::NoSpace] {
                disk.fault(FaultRule::new(fault));
            }
            disk.leave_blocks(Some(0));
            disk.stall(0, Duration::from_secs(9));
        });
        assert!(world.wait(node).await.is_success(), "{:?}", world.errors());
        assert!(world.now() < Duration::from_secs(1) && !world.had_disk_fault(node));
    });
    assert!(result.is_ok(), "{result:?}");
}

fn free_blocks(path: &std::ffi::CStr) -> u64 {
    space_of(path).f_bavail
}

fn space_of(path: &std::ffi::CStr) -> libc::statvfs {
    // SAFETY: the path is valid, and zero is valid for all fields.
    unsafe {
        let mut status: libc::statvfs = std::mem::zeroed();
        assert_eq!(libc::statvfs(path.as_ptr(), &raw mut status), 0);
        status
    }
}

#[test]
fn a_full_disk_keeps_its_size() {
    let result = run(1, move |world| async move {
        let node = world.process("node", || {
            let before = space_of(c"/");
            std::thread::sleep(Duration::from_secs(2));
            assert_eq!((space_of(c"/").f_blocks, free_blocks(c"/")), (before.f_blocks, 0));
        });
        stormglass_sim::time::sleep(Duration::from_secs(1)).await;
        world.disk(node, |disk| disk.leave_blocks(Some(0)));
        assert!(world.wait(node).await.is_success());
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn seeing_a_full_disk_counts_as_a_disk_fault() {
    for (room, is_full) in [(4096, true), (1 << 30, false)] {
        let result = run(1, move |world| async move {
            let node = world.process("node", move || assert_eq!(free_blocks(c"/"), room / 4096));
            world.disk(node, |disk| disk.leave_room(room));
            assert!(world.wait(node).await.is_success());
            assert_eq!(world.had_disk_fault(node), is_full);
        });
        assert!(result.is_ok(), "{result:?}");
    }
}

#[test]
fn a_crash_cuts_a_write_only_between_blocks() {
    for seed in 0..4 {
        let result = run(seed, |world| async move {
            let node = world.process("node", || {
                let mut file = File::create("log")?;
                std::thread::sleep(Duration::from_millis(20));
                file.write_all(&vec![1; 1 << 20])
            });
            time::sleep(Duration::from_millis(10)).await;
            world.disk(node, |disk| disk.stall(0, Duration::from_secs(9)));
            time::sleep(Duration::from_secs(1)).await;
            world.crash(node);
            let length = world.disk(node, |disk| disk.content("log")).unwrap().len();
            assert!(length.is_multiple_of(4096) && (1..1 << 20).contains(&length), "{length}");
        });
        assert!(result.is_ok(), "{seed}: {result:?}");
    }
}

#[test]
fn no_path_leads_above_a_new_root() {
    let result = run(1, |world| async move {
        let node = world.process("node", || {
            fs::create_dir_all("top/inner")?;
            std::env::set_current_dir("top/inner")?;
            std::os::unix::fs::chroot("..")?;
            assert!(!fs::exists("/etc")? && !fs::exists("/proc")?);
            fs::write("../../../file", std::env::current_dir()?.as_os_str().as_encoded_bytes())
        });
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.disk(node, |disk| disk.content("top/file")).unwrap(), b"/inner");
    });
    assert!(result.is_ok(), "{result:?}");
}
