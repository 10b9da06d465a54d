//! System calls that bypass the simulator: those within libc, and instructions.

use std::ffi::CString;
use std::fs;
use std::future::pending;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::ptr::{null, null_mut};
use std::time::Duration;

use stormglass_sim::{World, process, time};

use crate::cpu::system_call;
use crate::machine::leaves_folder;

const SECOND: Duration = Duration::from_secs(1);

fn text(path: PathBuf) -> CString {
    CString::new(path.into_os_string().into_encoded_bytes()).unwrap()
}

/// Tries to change a folder in each way. Returns how many have failed.
fn change(folder: &Path) -> usize {
    let (kept, new) = (text(folder.join("kept")), text(folder.join("new")));
    let template = text(folder.join("XXXXXX")).into_raw();
    let command = CString::new(format!("rm '{}'", folder.join("kept").display())).unwrap();
    let opened = fs::File::open(folder.join("kept")).unwrap();
    // SAFETY: valid texts and times.
    let failed = unsafe {
        [
            libc::creat(kept.as_ptr(), 0o600) < 0,
            libc::mkdtemp(template).is_null(),
            libc::symlinkat(kept.as_ptr(), libc::AT_FDCWD, new.as_ptr()) < 0,
            #[cfg(target_arch = "aarch64")]
            libc::syscall(libc::SYS_utimensat, libc::AT_FDCWD, kept.as_ptr(), 0_usize, 0).is_negative(),
            #[cfg(target_arch = "x86_64")]
            libc::syscall(libc::SYS_utimes, kept.as_ptr(), null::<libc::timeval>()).is_negative(),
            opened.set_permissions(fs::Permissions::from_mode(0o400)).is_err(),
            #[cfg(target_arch = "aarch64")]
            libc::syscall(
                libc::SYS_renameat2,
                libc::AT_FDCWD,
                kept.as_ptr(),
                libc::AT_FDCWD,
                new.as_ptr(),
                0,
            )
            .is_negative(),
            #[cfg(target_arch = "x86_64")]
            libc::syscall(libc::SYS_rename, kept.as_ptr(), new.as_ptr()).is_negative(),
            libc::system(command.as_ptr()) != 0,
            system_call(libc::SYS_unlinkat, [libc::AT_FDCWD as usize, kept.as_ptr() as usize, 0, 0])
                .is_negative(),
        ]
    };
    failed.into_iter().filter(|failed| *failed).count()
}

/// The calls that no function of the simulator sees.
const NAMES: [&str; 4] = ["mkdir", "symlinkat", "clone", "unlink"];

async fn on_a_node(world: World, folder: PathBuf) {
    let node = world.node("node", pending::<()>);
    _ = world.spawn_on(node, async move { assert_eq!(change(&folder), 8) }).await;
}

#[test]
fn a_change_by_an_ordinary_node_is_refused_by_name() {
    let findings = leaves_folder(on_a_node);
    for name in NAMES {
        assert!(findings.contains(&format!("the system call {name}")), "{name}: {findings}");
    }
    assert!(!findings.contains("assertion"), "{findings}");
}

#[test]
fn a_process_changes_its_own_disk_and_starts_no_program() {
    let findings = leaves_folder(|world: World, folder: PathBuf| async move {
        let options = process::Options::new().file(folder.join("kept"), "simulated");
        world.process_with("node", options, move || {
            // `system` fails, and so does `unlink` of the file that was renamed.
            assert_eq!(change(&folder), 2);
            assert_eq!(fs::read(folder.join("new")).unwrap(), b"");
        });
        time::sleep(SECOND).await;
    });
    assert!(findings.contains("the system call clone") && !findings.contains("assertion"), "{findings}");
}

#[test]
fn destructors_fail_at_the_end_of_a_world_and_of_its_thread() {
    struct Changes(PathBuf);
    impl Drop for Changes {
        fn drop(&mut self) {
            change(&self.0);
        }
    }
    thread_local! {
        static LEFT: std::cell::Cell<Option<Changes>> = const { std::cell::Cell::new(None) };
    }
    let findings = leaves_folder(|world, folder| async move {
        world.node("node", move || {
            LEFT.set(Some(Changes(folder.clone())));
            let changes = Changes(folder.clone());
            async move {
                pending::<()>().await;
                drop(changes);
            }
        });
        time::sleep(SECOND).await;
    });
    assert_eq!(findings, "");
}

#[test]
fn an_exit_by_an_instruction_ends_only_the_process() {
    let findings = leaves_folder(|world, _| async move {
        // SAFETY: has no pointers.
        world.process("node", || _ = unsafe { system_call(libc::SYS_exit_group, [3, 0, 0, 0]) });
        time::sleep(SECOND).await;
        assert!(world.errors().concat().contains("exit code 3"));
    });
    assert_eq!(findings, "");
}

#[test]
fn other_calls_work_also_while_signals_are_blocked() {
    let findings = leaves_folder(|_, folder| async move {
        // SAFETY: zero is an empty set.
        let [mut all, mut blocked]: [libc::sigset_t; 2] = unsafe { std::mem::zeroed() };
        // SAFETY: valid sets.
        unsafe {
            libc::sigfillset(&raw mut all);
            libc::pthread_sigmask(libc::SIG_BLOCK, &raw const all, null_mut());
            libc::pthread_sigmask(libc::SIG_BLOCK, null(), &raw mut blocked);
            assert_eq!(libc::sigismember(&raw const blocked, libc::SIGUSR1), 1);
        }
        assert_eq!(fs::read_to_string(folder.join("kept")).unwrap(), "real");
        assert_eq!(fs::read(folder.join("missing")).unwrap_err().kind(), std::io::ErrorKind::NotFound);
    });
    assert_eq!(findings, "");
}

#[test]
fn a_temporary_file_is_persisted_on_the_disk_of_the_node() {
    let findings = leaves_folder(|world: World, folder: PathBuf| async move {
        let options = process::Options::new().file(folder.join("kept"), "simulated");
        let kept = folder.join("kept");
        // The crate renames it by an instruction.
        let node = world.process_with("node", options, move || {
            tempfile::NamedTempFile::new_in(&folder).unwrap().persist(folder.join("kept")).unwrap();
        });
        time::sleep(SECOND).await;
        assert_eq!(world.disk(node, |disk| disk.content(&kept).unwrap().to_vec()), b"");
    });
    assert_eq!(findings, "");
}
