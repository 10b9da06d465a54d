//! Tests what a program sees after a file sync has failed.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::time::Duration;

use stormglass_sim::fs::{Fault, FaultRule, FileSystem};
use stormglass_sim::process::Options;
use stormglass_sim::time;

use crate::run;

const SECOND: Duration = Duration::from_secs(1);

/// Runs a program whose first sync fails. The fault is removed after a second.
fn with_failed_sync(model: Option<FileSystem>, program: fn() -> io::Result<()>) {
    run(1, |world| async move {
        let node = world.process_with("node", Options::new().file("f", "old"), program);
        model.into_iter().for_each(|model| world.set_file_system(model));
        let fault = world.disk(node, |disk| disk.fault(FaultRule::new(Fault::SyncError).once()));
        time::sleep(SECOND).await;
        world.disk(node, |disk| disk.remove_fault(fault));
        assert!(world.wait(node).await.is_success(), "{:?}", world.errors());
    })
    .unwrap();
}

#[repr(align(512))]
struct Sector([u8; 512]);

fn open_direct(path: &str) -> io::Result<File> {
    File::options().read(true).write(true).custom_flags(libc::O_DIRECT).open(path)
}

fn overwrite() -> io::Result<File> {
    let file = File::options().write(true).open("f")?;
    file.write_all_at(b"new", 0)?;
    assert!(file.sync_data().is_err());
    file.sync_data()?;
    assert_eq!(fs::read("f")?, b"new");
    Ok(file)
}

#[test]
fn eviction_brings_back_the_old_data() {
    with_failed_sync(None, || {
        // SAFETY: `posix_fadvise` takes no pointers.
        let error = unsafe { libc::posix_fadvise(overwrite()?.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED) };
        assert_eq!(error, 0);
        assert_eq!(fs::read("f")?, b"old");
        Ok(())
    });
}

#[test]
fn a_direct_read_returns_the_old_data() {
    with_failed_sync(None, || {
        overwrite()?;
        let mut sector = Sector([0; 512]);
        let count = open_direct("f")?.read(&mut sector.0)?;
        assert_eq!(&sector.0[..count], b"old");
        Ok(())
    });
}

#[test]
fn a_failed_commit_makes_ext4_read_only_until_the_fault_ends() {
    with_failed_sync(Some(FileSystem::Ext4), || {
        fs::rename("f", "g")?;
        assert!(File::open("/")?.sync_all().is_err());
        for result in
            [fs::remove_file("g"), fs::write("g", "x"), fs::create_dir("d"), File::open("g")?.sync_all()]
        {
            assert_eq!(result.unwrap_err().raw_os_error(), Some(libc::EROFS));
        }
        assert_eq!(fs::read("g")?, b"old");
        fs::write("/dev/shm/f", "x")?;
        std::thread::sleep(2 * SECOND);
        fs::remove_file("g")
    });
}

#[test]
fn a_retry_succeeds_only_under_the_posix_model() {
    with_failed_sync(Some(FileSystem::Posix), || {
        assert!(File::open("/")?.sync_all().is_err());
        File::open("/")?.sync_all()
    });
    with_failed_sync(None, || {
        assert!(File::open("/")?.sync_all().is_err());
        assert_eq!(File::open("/")?.sync_all().unwrap_err().raw_os_error(), Some(libc::EROFS));
        Ok(())
    });
}

#[test]
fn each_open_file_description_reports_the_failure_once() {
    with_failed_sync(None, || {
        let (reader, waiter) = (File::open("f")?, File::open("f")?);
        let (duplicate, directory) = (reader.try_clone()?, File::open("/")?);
        overwrite()?;
        assert!(reader.sync_all().is_err() && duplicate.sync_all().is_ok());
        File::open("f")?.sync_all()?;
        // SAFETY: these calls take no pointers.
        let call_twice = || unsafe {
            let wait = || libc::sync_file_range(waiter.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WAIT_AFTER);
            [wait(), wait(), libc::syncfs(directory.as_raw_fd()), libc::syncfs(directory.as_raw_fd())]
        };
        assert_eq!(call_twice(), [-1, 0, -1, 0]);
        Ok(())
    });
}

#[test]
fn a_failure_that_no_call_has_reported_reaches_a_later_description() {
    with_failed_sync(None, || {
        fs::write("f", "new")?;
        // SAFETY: `sync` takes no arguments.
        assert_eq!(unsafe { libc::syscall(libc::SYS_sync) }, 0);
        assert!(File::open("f")?.sync_all().is_err());
        File::open("f")?.sync_all()
    });
}

#[test]
fn a_failed_sync_does_not_drop_a_direct_write() {
    with_failed_sync(None, || {
        let (file, mut sector) = (open_direct("f")?, Sector([7; 512]));
        file.write_all_at(&sector.0, 0)?;
        assert!(file.sync_data().is_err());
        file.read_exact_at(&mut sector.0, 0)?;
        assert_eq!(sector.0, [7; 512]);
        Ok(())
    });
}

/// A sync of another file flushes the drive's cache, and the journal's commit adds the new blocks.
#[test]
fn direct_writes_become_durable_without_their_own_sync() {
    run(1, |world| async move {
        let options = Options::new().file("f", "x".repeat(4096)).file("new", "").file("other", "");
        let node = world.process_with("node", options, || {
            open_direct("f")?.write_all_at(&Sector([7; 512]).0, 0)?;
            open_direct("new")?.write_all_at(&Sector([7; 512]).0, 0)?;
            std::thread::sleep(SECOND);
            File::open("other")?.sync_data()
        });
        for (wait, expected) in
            [(SECOND / 2, [false, false]), (SECOND, [true, false]), (5 * SECOND, [true, true])]
        {
            time::sleep(wait).await;
            let is_durable =
                |path| world.disk(node, |disk| disk.platter_content(path)).unwrap().first() == Some(&7);
            assert_eq!(["f", "new"].map(is_durable), expected);
        }
    })
    .unwrap();
}
