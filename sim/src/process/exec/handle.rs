//! What the test and the starts of an executable share.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

use super::program::Mode;
use super::{Exit, Inspect, Program};
use crate::guard;
use crate::model::collect::CollectByInsert;
use crate::model::disk::Disk;
use crate::model::network::Waiters;
use crate::process::options::{self, Change};

const SYSTEM_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The executable of a node.
pub(crate) struct Handle {
    pub(crate) program: Program,
    /// The file that runs.
    pub(crate) path: PathBuf,
    /// The last pid or tid of an earlier start. A later one does not use them again.
    pub(crate) last_pid: Cell<i32>,
    /// Whether its machine has been on since the last start.
    pub(crate) is_booted: Cell<bool>,
    pub(crate) input: RefCell<Input>,
    end: RefCell<Rc<End>>,
    /// The further programs on its node that have not ended, and the task that starts and kills them.
    pub(crate) jobs: RefCell<Vec<Rc<Handle>>>,
    pub(crate) main: Cell<Option<Waker>>,
    /// Whether it is a job that is to be killed.
    pub(crate) is_killed: Cell<bool>,
    /// Its latest start.
    pub(crate) machine: RefCell<Option<Weak<dyn Inspect>>>,
    pub(crate) longest_stall: Cell<std::time::Duration>,
}

/// The standard input that is not in its pipe yet.
#[derive(Default)]
pub(crate) struct Input {
    pub(crate) bytes: VecDeque<u8>,
    pub(crate) is_closed: bool,
    /// The task that fills the pipe.
    pub(crate) waker: Option<Waker>,
}

/// The exit status of one execution of the program, and the tasks that wait for it.
#[derive(Default)]
pub(crate) struct End {
    pub(crate) exit: Cell<Option<Exit>>,
    waiters: RefCell<Waiters>,
}

impl Input {
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        if !self.is_closed {
            self.bytes.extend(bytes);
        }
    }
}

impl End {
    pub(crate) fn poll(&self, cx: &mut Context<'_>) -> Poll<Exit> {
        self.waiters.borrow_mut().add(cx.waker());
        self.exit.get().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Handle {
    pub(crate) fn new(program: Program) -> Result<Handle, String> {
        let path = program.find()?;
        Ok(Handle {
            program,
            path,
            last_pid: Cell::new(0),
            is_booted: Cell::new(false),
            input: RefCell::default(),
            end: RefCell::default(),
            jobs: RefCell::default(),
            main: Cell::default(),
            is_killed: Cell::default(),
            machine: RefCell::default(),
            longest_stall: Cell::default(),
        })
    }

    /// Returns the end of the latest start.
    pub(crate) fn end(&self) -> Rc<End> {
        self.end.borrow().clone()
    }

    /// Makes the main task of the node look at its jobs.
    pub(crate) fn wake(&self) {
        self.main.take().into_iter().for_each(Waker::wake);
    }

    /// Notes that the program starts.
    pub(crate) fn begin(&self) {
        self.end.take();
        self.input.take();
    }

    /// Tells the test that the program has ended.
    pub(crate) fn finish(&self, exit: Exit) {
        self.jobs.take().iter().for_each(|job| job.finish(Exit::Stopped));
        self.input.replace(Input { is_closed: true, ..Input::default() });
        let (end, mut wakers) = (self.end(), Vec::new());
        end.exit.set(Some(exit));
        end.waiters.borrow_mut().drain_into(&mut wakers);
        wakers.into_iter().for_each(Waker::wake);
        guard::inside(|| self.program.on_exit.iter().for_each(|observer| observer(exit)));
    }

    #[track_caller]
    pub(crate) fn change_input(&self, change: impl FnOnce(&mut Input)) {
        assert!(self.program.has_input, "{} needs `Program::piped_stdin`", self.path.display());
        change(&mut self.input.borrow_mut());
        self.input.borrow().waker.as_ref().inspect(|waker| waker.wake_by_ref());
    }

    /// Writes the program's files to the disk of its node. They and their folders belong to its user.
    pub(crate) fn install(&self, disk: &mut Disk) -> Result<(), String> {
        for file in &self.program.files {
            let path = self.program.on_node(&file.path);
            let is_detailed = disk.record_details(false);
            let written = options::write_file(disk, &path, &file.content);
            disk.record_details(is_detailed);
            written.map_err(|error| format!("cannot write {} to its disk: {error}", path.display()))?;
            if let (Ok(number), Some(source)) = (disk.number(&path), &file.source) {
                disk.unopened.insert(number, source.clone());
                disk.host_copies.insert(number);
            }
            let is_executable = file.content.starts_with(b"#!") || file.content.starts_with(b"\x7fELF");
            // The root of a container keeps the owner that its image gives it.
            let is_own = |part: &&str| *part != "/" || self.program.container.is_none();
            for (level, part) in path.ancestors().filter_map(Path::to_str).filter(is_own).enumerate() {
                let Some(attributes) = disk.number(part).ok().and_then(|it| disk.attributes_mut(it)) else {
                    continue;
                };
                (attributes.uid, attributes.gid) = (self.program.user, self.program.user);
                attributes.mode = (level == 0 && is_executable).then_some(0o755);
                if let Some(modified) = file.modified.filter(|_| level == 0) {
                    attributes.modified = Some(modified.into());
                }
            }
        }
        for Mode { path, bits, is_folder } in &self.program.modes {
            if *is_folder {
                options::create_folder(disk, path)
                    .map_err(|error| format!("cannot create {} on its disk: {error}", path.display()))?;
            }
            let number = path.to_str().and_then(|path| disk.number(path).ok());
            if let Some(attributes) = number.and_then(|number| disk.attributes_mut(number)) {
                (attributes.uid, attributes.gid) = (self.program.user, self.program.user);
                attributes.mode = Some(*bits);
            }
        }
        Ok(())
    }

    /// Returns the arguments, beginning with the program. Some find their installation by that path.
    pub(crate) fn arguments(&self) -> Vec<OsString> {
        [self.path.clone().into()].into_iter().chain(self.program.options.arguments.iter().cloned()).collect()
    }

    /// Returns the environment, as `NAME=value`.
    pub(crate) fn environment(&self) -> Vec<OsString> {
        // A script finds the tools that are installed next to any program of its node.
        let mut known: BTreeSet<&Path> = SYSTEM_PATH.split(':').map(Path::new).collect_by_insert();
        let own = (!self.program.has_shared_path).then_some(&self.path);
        let programs = own.into_iter().chain(&self.program.other_programs).chain([&self.path]);
        let mut path = OsString::new();
        for folder in programs.filter_map(|program| program.parent()).filter(|folder| known.insert(folder)) {
            path.extend([folder.as_os_str(), ":".as_ref()]);
        }
        path.push(SYSTEM_PATH);
        let user = if self.program.user == 0 { "root" } else { "user" };
        let fixed =
            [("PATH", path), ("HOME", "/home".into()), ("USER", user.into()), ("LANG", "C.UTF-8".into())];
        let mut all: BTreeMap<OsString, OsString> = fixed.map(|(name, value)| (name.into(), value)).into();
        if self.program.container.is_some() {
            all.clear();
        }
        for change in &self.program.options.environment {
            match change {
                Change::Set { name, value } => _ = all.insert(name.clone(), value.clone()),
                Change::Remove(name) => _ = all.remove(name),
                Change::Clear => all.clear(),
            }
        }
        all.into_iter().map(|(name, value)| [name, value].join(std::ffi::OsStr::new("="))).collect()
    }
}
