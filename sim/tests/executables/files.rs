//! The machine's files under those of a node, permissions, procfs, and what a sync saves.

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::{Duration, SystemTime};

use stormglass_sim::fs::{Calm, PowerLoss};
use tempfile::TempDir;

use crate::programs::node;
use crate::{Lines, output, run, sh};

const FILES: [&str; 4] = ["a", "b", "dir/c", "dir/inner/d"];

/// Returns a folder whose files contain their paths, and are each a second newer than the one before.
fn project() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir_all(folder.path().join("dir/inner")).unwrap();
    for (second, name) in (1_790_000_000..).zip(FILES) {
        let file = File::create(folder.path().join(name)).unwrap();
        file.write_at(format!("{name}\n").as_bytes(), 0).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(second)).unwrap();
    }
    folder
}

/// Asserts that a script prints the same output in a world as it does for an unprivileged user on
/// the host, and that the simulated run leaves the host's files unchanged.
#[track_caller]
fn is_as_on_linux(script: &str) {
    let (folder, script) = (project(), format!("export LC_ALL=C; umask 022; exec 2>&1; {script}; echo end"));
    let simulated = output(sh(&script).current_dir(folder.path()));
    for name in FILES {
        assert_eq!(fs::read_to_string(folder.path().join(name)).unwrap(), format!("{name}\n"));
    }
    let mut command = Command::new("/bin/sh");
    if folder.path().metadata().unwrap().uid() == 0 {
        for name in FILES.into_iter().chain([".", "dir", "dir/inner"]) {
            std::os::unix::fs::chown(folder.path().join(name), Some(65_534), Some(65_534)).unwrap();
        }
        command.uid(65_534).gid(65_534);
    }
    let real =
        command.args(["-c", &script]).env("PATH", "/usr/bin:/bin").current_dir(&folder).output().unwrap();
    assert_eq!(simulated, Vec::from_iter(String::from_utf8_lossy(&real.stdout).lines()));
}

#[test]
fn existing_files_keep_the_order_of_their_times() {
    needs_tracing!();
    is_as_on_linux("ls -t a b dir/c; test b -nt a && echo stale; chmod 600 b; ls -t a b dir/c");
    assert_eq!(
        output(sh("touch new; ls -t /bin/sh a new").current_dir(project().path())),
        ["new", "a", "/bin/sh"]
    );
}

#[test]
fn existing_files_are_changed_as_on_an_overlay() {
    needs_tracing!();
    is_as_on_linux(
        "i=$(stat -c %d:%i a); exec 3<a; echo more >>a; mv a z; test $i = $(stat -c %d:%i z) && rm z; cat <&3; ls",
    );
    is_as_on_linux(
        "exec 3<a; flock 3; echo >>a; flock -n a true || echo locked; test -O a && ln b twin; echo x >>b; cat twin",
    );
    is_as_on_linux(
        "rmdir dir; cd dir/inner; mv ../../dir ../../new; cat d ../c; cd -P ../..; mkdir dir; mv b a; ls -R; cat a",
    );
    is_as_on_linux("rm -r dir; touch $PWD/dir/c 2>/dev/null; ls; mkdir dir; ls dir; : >a; rm a; cat a");
}

#[test]
fn permissions_are_checked() {
    needs_tracing!();
    is_as_on_linux(
        "touch new; chmod 444 a new; tee a new </dev/null; chmod 0 b; cat b; chown 0 new; chmod 555 dir; rm -f dir/c
         mkdir dir/e; mv a dir; chmod 600 dir; cat dir/c; chmod 2755 dir; mkdir dir/e; stat -c %a dir/e",
    );
    let other = "setpriv --reuid 7 --regid 7 --clear-groups";
    let script = format!(
        "exec 2>&-; touch /tmp/f; {other} rm -f /tmp/f || echo sticky; {other} mkdir /var/lib/own /data"
    );
    assert_eq!(output(sh(&script).user(0)), ["sticky"]);
}

#[test]
fn a_program_is_not_written_and_run_at_once() {
    needs_tracing!();
    let script = "exec 2>&1; cp /bin/sleep .; ./sleep 0 3>>sleep; ./sleep 2 & sleep 1; true >>sleep; wait; true >>sleep";
    let lines = output(sh(script));
    assert!(lines.len() == 2 && lines.iter().all(|line| line.contains("busy")), "{lines:?}");
}

#[test]
fn procfs_has_all_processes_and_the_node_its_own_settings() {
    needs_tracing!();
    let script = "cd /tmp; sleep 9 & sleep 1; cut -d' ' -f2,3 /proc/$!/stat; readlink /proc/$!/cwd; cat /proc/[0-9]*/comm | sort -u
        kill $!; wait; test -e /proc/$! || date +%Z; wc -l </etc/passwd; stat -c %m /usr /data-of-node; stat -fc %T /proc";
    let lines = output(sh(script).current_dir("/data-of-node"));
    let lines: Vec<_> = lines.iter().filter(|line| !["cat", "sort"].contains(&line.as_str())).collect();
    assert_eq!(lines, ["(sleep) S", "/tmp", "init", "sh", "sleep", "UTC", "7", "/", "/data-of-node", "proc"]);
}

#[test]
fn a_power_loss_undoes_an_unsynced_removal_and_empties_shared_memory() {
    needs_tracing!();
    let folder = project();
    let program = sh("cat a b /dev/shm/* 2>/dev/null; echo kept >/dev/shm/f; rm -f a; sync; rm b")
        .current_dir(folder.path());
    run(|world| async move {
        let lines = Lines::default();
        let node = world.exec("job", lines.of(program));
        world.wait(node).await;
        world.disk(node, |disk| disk.power_loss(PowerLoss::LoseAll, 0, &mut Calm));
        world.restart(node);
        world.wait(node).await;
        assert_eq!(lines.take(), ["a", "b", "b"]);
    });
}

#[test]
fn the_sync_of_a_range_saves_only_that_range() {
    // SAFETY: only returns a number.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    needs_tracing!();
    let program = node(|| {
        let open = |flags| File::options().read(true).write(true).custom_flags(flags).open("file").unwrap();
        let file = open(0);
        file.write_at(&vec![1; 8 * page], 0).unwrap();
        open(libc::O_DSYNC).write_at(&[2], page as u64).unwrap();
        open(libc::O_SYNC).write_at(&[3], 2 * page as u64).unwrap();
        let (fd, mut byte) = (file.as_raw_fd(), 4_u8);
        // SAFETY: the buffer is a live byte, and the mapping has the three pages that are used.
        unsafe {
            let buffer = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
            assert_eq!(libc::pwritev2(fd, &raw const buffer, 1, 3 * page as i64, libc::RWF_DSYNC), 1);
            let pages = libc::mmap(
                std::ptr::null_mut(),
                3 * page,
                libc::PROT_WRITE,
                libc::MAP_SHARED,
                fd,
                4 * page as i64,
            );
            let before = file.metadata().unwrap().modified().unwrap();
            pages.write_bytes(5, 3 * page);
            assert_eq!(libc::msync(pages.add(page), page, libc::MS_SYNC), 0);
            assert!(file.metadata().unwrap().modified().unwrap() > before);
            assert_eq!(libc::sync_file_range(fd, 0, 0, 7), 0);
            assert_eq!(libc::write(open(libc::O_DIRECT).as_raw_fd(), pages.add(1), page), -1);
        }
        let other = File::open("/proc").unwrap();
        // SAFETY: it takes only a number.
        assert_eq!(unsafe { libc::syncfs(other.as_raw_fd()) }, 0);
    });
    run(|world| async move {
        let node = world.exec("job", program.file("file", vec![0; 8 * page]));
        assert!(world.wait(node).await.is_success(), "{:?}", world.errors());
        let durable = world.disk(node, |disk| disk.platter_content("file")).unwrap();
        assert_eq!(Vec::from_iter(durable.into_iter().step_by(page)), [0, 2, 3, 4, 0, 5, 0, 0]);
    });
}
