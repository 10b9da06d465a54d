//! The directories of processes and threads in `/proc`.

use std::rc::Rc;

use super::process_text::{self as text, FILES};
use super::{Place, Pseudo, Reader};
use crate::linux::kernel::caller::Caller;
use crate::linux::kernel::failure::{Result, ensure, errno};
use crate::linux::kernel::fs::host;
use crate::linux::kernel::process::{Process, Thread};
use crate::linux::kernel::programs::INIT;

const NET: [&str; 7] = ["dev", "if_inet6", "tcp", "tcp6", "udp", "udp6", "unix"];
/// Each node has one namespace of each kind.
const NAMESPACES: [&str; 7] = ["cgroup", "ipc", "mnt", "net", "pid", "user", "uts"];

/// A process, or one of its threads.
#[derive(Clone)]
pub(super) struct Task {
    pub(super) process: Rc<Process>,
    pub(super) thread: Rc<Thread>,
    pub(super) is_whole_process: bool,
}

impl Task {
    fn of(process: Rc<Process>) -> Task {
        let first = process.threads.borrow().first().cloned();
        let thread = first.unwrap_or_else(|| {
            let thread = Thread { tid: process.pid, ..Thread::default() };
            thread.set_name(process.program().rsplit(|byte| *byte == b'/').next().unwrap_or_default());
            Rc::new(thread)
        });
        Task { process, thread, is_whole_process: true }
    }

    /// Returns the threads of its process. A zombie keeps one.
    pub(super) fn threads(&self) -> Vec<Rc<Thread>> {
        let threads = self.process.threads.borrow().clone();
        if threads.is_empty() { vec![self.thread.clone()] } else { threads }
    }

    fn sibling(&self, tid: libc::pid_t) -> Option<Task> {
        let thread = self.threads().into_iter().find(|thread| thread.tid == tid)?;
        Some(Task { process: self.process.clone(), thread, is_whole_process: false })
    }

    /// Returns the reader of a file, which fails once the process has been waited for.
    fn reader<T: Into<Vec<u8>> + 'static>(&self, content: fn(&Caller<'_>, &Task) -> T) -> Reader {
        let task = self.clone();
        Rc::new(move |caller| {
            ensure(
                !task.process.has_ended.get() || caller.kernel.programs.get(task.process.pid).is_some(),
                libc::ESRCH,
            )?;
            Ok(content(caller, &task).into())
        })
    }

    /// Returns a file that can be written. `write` returns `None` for an invalid value.
    fn setting(
        &self,
        read: fn(&Caller<'_>, &Task) -> String,
        write: fn(&Task, &str) -> Option<()>,
    ) -> Pseudo {
        let task = self.clone();
        Pseudo::Setting(
            self.reader(read),
            Rc::new(move |value| write(&task, value).map_or(errno(libc::EINVAL), Ok)),
        )
    }

    fn maps(&self, caller: &Caller<'_>) -> Vec<u8> {
        let maps = self.describe_space("maps");
        match self.process.is_linked() {
            true => maps,
            false => caller.kernel.files.origins.rename(self.process.family.space.get(), &maps),
        }
    }

    /// Returns `maps` or `auxv`.
    fn describe_space(&self, file: &str) -> Vec<u8> {
        match self.process.is_linked() {
            true => host::read(&format!("/proc/self/{file}")).unwrap_or_default(),
            false => self.process.memory().and_then(|memory| memory.describe(file)).unwrap_or_default(),
        }
    }
}

impl Caller<'_> {
    /// Returns the process or thread that a name in `/proc` means.
    pub(super) fn named_task(&self, name: &str) -> Option<Task> {
        let id: libc::pid_t = name.parse().ok().filter(|_| !name.starts_with(['0', '+']))?;
        if id == INIT && self.kernel.programs.get(INIT).is_none() {
            return Some(Task::of(self.init()));
        }
        let mut all = self.processes().into_iter().map(Task::of);
        all.find_map(|task| if task.process.pid == id { Some(task) } else { task.sibling(id) })
    }

    fn program_of(&self, process: &Process) -> Result<Place> {
        if process.is_linked() {
            return self.library(&host::read_link("/proc/self/exe")?).map_or(errno(libc::ENOENT), Ok);
        }
        let program = self.kernel.files.programs.borrow().get(&process.family.space.get()).cloned();
        program.map_or(errno(libc::ENOENT), |program| self.place_of(&program))
    }

    pub(super) fn in_task(&self, task: &Task, path: &[&str]) -> Option<Pseudo> {
        let process = &task.process;
        let link = |place: Result<Place>| {
            Pseudo::MagicLink(place.ok().filter(|_| !process.has_ended.get()).map(Box::new))
        };
        let descriptor = |fd: &str| process.descriptors.borrow().get(&fd.parse().ok()?).cloned();
        Some(match *path {
            [] => Pseudo::directory(FILES.iter().map(|(name, _)| name))
                .with(["auxv", "cmdline", "comm", "coredump_filter", "cwd", "environ", "exe", "fd", "fdinfo"])
                .with(["maps", "net", "ns", "oom_score_adj", "root", "smaps", "task"]),
            ["cwd"] => link(self.kernel.files.refreshed(&process.fs.cwd.borrow())),
            ["root"] => link(self.kernel.files.refreshed(&process.fs.root.borrow())),
            ["exe"] => link(self.program_of(process)),
            ["fd" | "fdinfo"] => Pseudo::directory(process.open_fds()),
            ["fd", fd] => link(self.place_of(&descriptor(fd)?.file)),
            ["fdinfo", fd] => {
                let descriptor = descriptor(fd)?;
                let status = self.place_of(&descriptor.file).ok()?.status;
                let flags =
                    descriptor.file.flags.get() | if descriptor.close_on_exec { libc::O_CLOEXEC } else { 0 };
                let position = descriptor.file.position().map_or(0, std::cell::Cell::get);
                Pseudo::line(&format!(
                    "pos:\t{position}\nflags:\t0{flags:o}\nmnt_id:\t{}\nino:\t{}",
                    status.mount as u32, status.ino
                ))
            }
            ["task"] if task.is_whole_process => {
                Pseudo::directory(task.threads().iter().map(|thread| thread.tid))
            }
            ["task", tid, ref rest @ ..] => self.in_task(&task.sibling(tid.parse().ok()?)?, rest)?,
            ["net"] => Pseudo::directory(NET),
            ["net", name] => {
                let name = NET.into_iter().find(|known| *known == name)?;
                Pseudo::text(move |caller| {
                    caller
                        .net_table(name, &|file| caller.anonymous_status(file).borrow().ino)
                        .unwrap_or_default()
                })
            }
            ["ns"] => Pseudo::directory(NAMESPACES),
            ["ns", name] if NAMESPACES.contains(&name) => {
                let status = super::Status::new(
                    super::Mount::Anonymous,
                    super::ino_of_path(name),
                    libc::S_IFREG | 0o444,
                );
                let entry = super::Entry::Pseudo(Pseudo::Text(Rc::new(|_| errno(libc::EINVAL))));
                link(Ok(Place { path: format!("{name}:[{}]", status.ino), entry, status }))
            }
            [name] => text_file(task, name)?,
            _ => return None,
        })
    }
}

fn text_file(task: &Task, name: &str) -> Option<Pseudo> {
    Some(match name {
        "auxv" => Pseudo::Text(task.reader(|_, task| task.describe_space("auxv"))),
        "maps" => Pseudo::Text(task.reader(|caller, task| task.maps(caller))),
        "smaps" => Pseudo::Text(task.reader(|caller, task| text::smaps(task, &task.maps(caller)))),
        "cmdline" => Pseudo::Text(task.reader(|_, Task { process, .. }| {
            if process.has_ended.get() { Vec::new() } else { process.command_line.borrow().clone() }
        })),
        "environ" => Pseudo::Text(task.reader(|_, task| task.process.family.environment.borrow().clone())),
        "comm" => task.setting(
            |_, task| text::name(task) + "\n",
            |task, name| {
                task.thread.set_name(name.as_bytes());
                Some(())
            },
        ),
        "coredump_filter" => task.setting(
            |_, task| format!("{:08x}\n", task.process.fs.coredump_filter.get()),
            |task, value| {
                let (digits, radix) =
                    value.trim().strip_prefix("0x").map_or((value.trim(), 10), |it| (it, 16));
                u32::from_str_radix(digits, radix)
                    .ok()
                    .map(|filter| task.process.fs.coredump_filter.set(filter))
            },
        ),
        "oom_score_adj" => task.setting(
            |_, task| format!("{}\n", task.process.fs.oom_score_adj.get()),
            |task, value| {
                let score = value.trim().parse().ok().filter(|score| (-1000..=1000).contains(score));
                score.map(|score| task.process.fs.oom_score_adj.set(score))
            },
        ),
        name => Pseudo::Text(task.reader(FILES.iter().find(|(known, _)| *known == name)?.1)),
    })
}
