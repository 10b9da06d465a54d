//! Tests that node destructors cannot change the host, while the test can change its own files.

use std::cell::RefCell;
use std::fs;
use std::future::pending;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::{Seed, Sim, World, guard, process, time};

use crate::in_fork;

const SECOND: Duration = Duration::from_secs(1);

/// Returns all that a change of a folder or of its files would show in.
fn state(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let describe = |path: PathBuf| {
        let status = fs::symlink_metadata(&path).map(|it| (it.mode(), it.ctime(), it.ctime_nsec()));
        format!("{path:?} {status:?} {:?}", status.as_ref().is_ok().then(|| fs::read(&path).ok()))
    };
    let mut lines: Vec<_> = entries.chain([folder.to_owned()]).map(describe).collect();
    lines.sort();
    lines
}

/// Runs a world as the harness does, with a real folder that has the file `kept`. Asserts that the folder stays as it is, and
/// returns the messages of the findings.
#[track_caller]
pub(crate) fn leaves_folder<F: Future<Output = ()>>(test: impl FnOnce(World, PathBuf) -> F + Send) -> String {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("kept"), "real").unwrap();
    let before = state(folder.path());
    let findings = in_fork(60 * SECOND, || {
        guard::on_fresh_thread(1, 8 << 20, || {
            guard::refuse_files();
            let outcome = Sim::new(Seed(1)).run(|world| test(world, folder.path().to_owned()));
            outcome.findings.iter().map(|it| it.message.as_str()).collect::<String>().into_bytes()
        })
    });
    assert_eq!(state(folder.path()), before);
    findings.map_or_else(|error| error.to_string(), |text| String::from_utf8(text).unwrap())
}

/// Overwrites, renames and removes what is in a folder when it is dropped.
struct Cleans(PathBuf);

impl Drop for Cleans {
    fn drop(&mut self) {
        _ = fs::write(self.0.join("kept"), "overwritten");
        _ = fs::rename(self.0.join("kept"), self.0.join("moved"));
        _ = fs::remove_dir_all(&self.0);
    }
}

impl Cleans {
    /// Creates the folder on the disk of the running node.
    async fn new(folder: PathBuf) -> Cleans {
        stormglass_sim::fs::create_dir_all(&folder).await.unwrap();
        Cleans(folder)
    }
}

#[test]
fn tasks_at_the_end_of_a_run_and_in_a_crash() {
    for crashes in [false, true] {
        let findings = leaves_folder(|world, folder| async move {
            let node = world.node("node", move || {
                let cleans = Cleans(folder.clone());
                async move {
                    pending::<()>().await;
                    drop(cleans);
                }
            });
            time::sleep(SECOND).await;
            if crashes {
                world.crash(node);
            }
        });
        assert_eq!(findings, "");
    }
}

#[test]
fn without_the_harness_a_dead_node_removes_only_what_its_world_has_created() {
    let outer = tempfile::tempdir().unwrap();
    let [old, new] = ["old", "new"].map(|name| outer.path().join(name));
    fs::create_dir(&old).unwrap();
    let folders = [old.clone(), new.clone()];
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        world.node("node", move || {
            let folders = folders.clone();
            async move {
                fs::create_dir(&folders[1]).unwrap();
                let _cleans = folders.map(Cleans);
                pending::<()>().await;
            }
        });
        time::sleep(SECOND).await;
    });
    outcome.unwrap();
    assert_eq!([old.exists(), new.exists()], [true, false]);
}

#[test]
fn thread_local_variables_of_a_node() {
    struct StartsProgram(PathBuf);
    impl Drop for StartsProgram {
        fn drop(&mut self) {
            _ = Command::new("rm").arg(self.0.join("kept")).status();
        }
    }
    thread_local! {
        static LEFT: RefCell<Option<(Cleans, StartsProgram)>> = const { RefCell::new(None) };
    }
    let findings = leaves_folder(|world, folder| async move {
        let node = world.node("node", pending::<()>);
        let keep = async move { LEFT.set(Some((Cleans(folder.clone()), StartsProgram(folder)))) };
        world.spawn_on(node, keep).await.unwrap();
    });
    assert_eq!(findings, "");
}

/// The ways in which the test comes to drop a value of a node.
#[derive(Clone, Copy, Debug)]
enum Dropped {
    ByTheTest,
    WithItsHandle,
    WithTheFailedTest,
    WithAClosure,
    AsThePayloadOfAPanic,
}

async fn hand_over(world: World, folder: PathBuf, dropped: Dropped) {
    let node = world.node("node", pending::<()>);
    let task = world.spawn_on(node, async move {
        let cleans = Cleans::new(folder).await;
        if let Dropped::AsThePayloadOfAPanic = dropped {
            std::panic::panic_any(cleans);
        }
        cleans
    });
    time::sleep(SECOND).await;
    match dropped {
        Dropped::ByTheTest => drop(task.await),
        Dropped::WithItsHandle | Dropped::AsThePayloadOfAPanic => drop(task),
        Dropped::WithTheFailedTest => {
            let _cleans = task.await;
            pending::<()>().await;
        }
        Dropped::WithAClosure => {
            let cleans = Rc::new(task.await);
            world.node("other", move || {
                let _kept = &cleans;
                pending::<()>()
            });
        }
    }
}

#[test]
fn values_that_a_node_hands_to_the_test() {
    use Dropped::*;
    for dropped in [ByTheTest, WithItsHandle, WithTheFailedTest, WithAClosure, AsThePayloadOfAPanic] {
        let fails = matches!(dropped, WithTheFailedTest | AsThePayloadOfAPanic);
        let here = leaves_folder(|world, folder| hand_over(world, folder, dropped));
        let on_threads =
            leaves_folder(|world, folder| process::on_threads(hand_over(world, folder, dropped)));
        assert_eq!([here.is_empty(), on_threads.is_empty()], [!fails; 2], "{dropped:?}: {here} {on_threads}");
    }
}

#[test]
fn a_value_that_a_process_hands_to_the_test() {
    let findings = leaves_folder(|world, folder| async move {
        let (sender, receiver) = std::sync::mpsc::channel();
        world.process("node", move || {
            fs::create_dir_all(&folder).unwrap();
            sender.send(Cleans(folder.clone())).unwrap();
        });
        time::sleep(SECOND).await;
        drop(receiver.try_recv().unwrap());
    });
    assert_eq!(findings, "");
}

#[test]
fn the_closure_that_starts_a_node_on_threads_is_refused() {
    let findings = leaves_folder(|world, folder| {
        process::on_threads(async move {
            world.node("node", move || {
                drop(Cleans(folder.clone()));
                pending::<()>()
            });
        })
    });
    assert!(findings.contains("move the call into the async block"), "{findings}");
}

async fn use_own_files(world: World, kept: PathBuf, reports: PathBuf) {
    fs::remove_file(reports.join("stale")).unwrap();
    let own = tempfile::tempdir().unwrap();
    let node = world.node("node", pending::<()>);
    std::mem::forget(world.spawn_on(node, Cleans::new(own.path().to_owned())).await.unwrap());
    fs::write(own.path().join("file"), "own").unwrap();
    own.close().unwrap();
    fs::write(reports.join("report"), "new").unwrap();
    fs::File::options().append(true).open(reports.join("report")).unwrap().write_all(b"er").unwrap();
    // No node has this file, but one may have had it.
    assert_eq!(fs::remove_file(kept.join("kept")).unwrap_err().kind(), ErrorKind::PermissionDenied);
    guard::suspend(|| fs::remove_file(reports.join("removed"))).unwrap();
}

#[test]
fn the_test_keeps_its_own_files() {
    for on_threads in [false, true] {
        let reports = tempfile::tempdir().unwrap();
        for name in ["stale", "report", "removed"] {
            fs::write(reports.path().join(name), "old").unwrap();
        }
        let path = reports.path().to_owned();
        let findings = match on_threads {
            false => leaves_folder(|world, kept| use_own_files(world, kept, path)),
            true => leaves_folder(|world, kept| process::on_threads(use_own_files(world, kept, path))),
        };
        assert_eq!(findings, "");
        assert_eq!(fs::read_dir(reports.path()).unwrap().count(), 1);
        assert_eq!(fs::read_to_string(reports.path().join("report")).unwrap(), "newer");
    }
}

#[test]
fn an_exit_of_a_node_runs_no_destructors() {
    thread_local! {
        static LEFT: RefCell<Option<Cleans>> = const { RefCell::new(None) };
    }
    // SAFETY: ends the program.
    let exits: [fn() -> !; 2] = [|| std::process::exit(0), || unsafe { libc::_exit(0) }];
    for exit in exits {
        let ended = leaves_folder(|world, folder| async move {
            let node = world.node("node", pending::<()>);
            let task = world.spawn_on(node, async move {
                LEFT.set(Some(Cleans(folder)));
                exit();
            });
            task.await.unwrap();
        });
        assert!(ended.contains("a node ends the program"), "{ended}");
    }
}
