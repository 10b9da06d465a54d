//! The description of an executable.

use std::ffi::OsStr;
use std::fmt;
use std::net::IpAddr;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use super::Exit;
use super::container::{Container, ReportReader};
use super::inspection::{Locate, ThreadState};
use super::{ChildEnd, PipeEvent};
use crate::process::Options;
use crate::{guard, inputs};

/// The user of a program that names none. Many servers refuse to run as root.
const USER: u32 = 1000;

/// An output of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// The standard output.
    Stdout,
    /// The standard error.
    Stderr,
}

type ChildObserver = Rc<dyn Fn(&ChildEnd)>;
type PipeObserver = Rc<dyn Fn(&PipeEvent)>;
type Reader = Rc<dyn Fn(Stream, &[u8])>;
type SignalObserver = Rc<dyn Fn(i32, &ThreadState)>;

/// An executable with its arguments, environment and files, for [`World::exec`](crate::World::exec).
///
/// The environment is not that of the test, since a seed must mean the same in every shell. It has `PATH` (the folder of
/// the program, and the system's), `HOME`, `USER` and `LANG`.
///
/// The functions for its output and its end may use the [`World`](crate::World), but must not wait.
#[derive(Clone)]
#[must_use]
pub struct Program {
    pub(crate) name: PathBuf,
    /// The arguments and the environment.
    pub(crate) options: Options,
    pub(crate) files: Vec<File>,
    /// The permissions of some of these files, and of folders. A folder that has no file is created.
    pub(crate) modes: Vec<Mode>,
    folder: Option<PathBuf>,
    pub(crate) readable: Vec<PathBuf>,
    pub(crate) hidden: Option<PathBuf>,
    /// Further programs that its node may start.
    pub(crate) other_programs: Vec<PathBuf>,
    pub(crate) has_shared_path: bool,
    pub(crate) role: String,
    pub(crate) user: u32,
    pub(crate) processors: u32,
    pub(crate) max_stall: Option<Duration>,
    pub(crate) locate: Option<Locate>,
    pub(crate) on_fatal_signal: Vec<SignalObserver>,
    pub(crate) on_child_end: Vec<ChildObserver>,
    pub(crate) on_pipe_event: Vec<PipeObserver>,
    pub(crate) memory: u64,
    pub(crate) is_strict: bool,
    pub(crate) flushes_lines: bool,
    pub(crate) may_use_debug_registers: bool,
    /// Whether its node sees its installation only once it starts.
    pub(crate) is_guest: bool,
    pub(crate) has_input: bool,
    pub(crate) is_stdout_logged: bool,
    pub(crate) on_output: Vec<Reader>,
    pub(crate) on_line: Vec<Reader>,
    pub(crate) on_report: Option<ReportReader>,
    pub(crate) container: Option<Rc<Container>>,
    pub(crate) address: Option<IpAddr>,
    pub(crate) on_exit: Vec<Rc<dyn Fn(Exit)>>,
}

#[derive(Clone)]
pub(crate) struct File {
    pub(crate) path: PathBuf,
    pub(crate) content: Rc<[u8]>,
    /// The modification time, since 1970.
    pub(crate) modified: Option<std::time::Duration>,
    /// The host file of which it is a copy.
    pub(crate) source: Option<inputs::Preloaded>,
}

/// The permissions of a file or folder on a node.
#[doc(hidden)]
#[derive(Clone, PartialEq)]
pub struct Mode {
    /// The absolute path.
    pub path: PathBuf,
    pub bits: u32,
    pub is_folder: bool,
}

impl Program {
    /// Describes an executable, or a script that begins with `#!`. [`find`](Program::find) says where it is searched.
    pub fn new(path: impl AsRef<Path>) -> Program {
        Program {
            name: path.as_ref().to_owned(),
            options: Options::new(),
            files: Vec::new(),
            modes: Vec::new(),
            folder: None,
            readable: Vec::new(),
            hidden: None,
            other_programs: Vec::new(),
            has_shared_path: false,
            user: USER,
            processors: 1,
            max_stall: None,
            locate: None,
            on_fatal_signal: Vec::new(),
            on_child_end: Vec::new(),
            on_pipe_event: Vec::new(),
            memory: 4 << 30,
            is_strict: false,
            flushes_lines: false,
            may_use_debug_registers: true,
            is_guest: false,
            role: String::new(),
            has_input: false,
            is_stdout_logged: true,
            on_output: Vec::new(),
            on_line: Vec::new(),
            on_report: None,
            container: None,
            address: None,
            on_exit: Vec::new(),
        }
    }

    /// Adds an argument.
    ///
    /// # Panics
    /// If it contains a zero byte.
    #[track_caller]
    pub fn arg(self, argument: impl AsRef<OsStr>) -> Program {
        Program { options: self.options.arg(argument), ..self }
    }

    /// Adds arguments.
    ///
    /// # Panics
    /// If one contains a zero byte.
    #[track_caller]
    pub fn args(self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Program {
        Program { options: self.options.args(arguments), ..self }
    }

    /// Sets an environment variable.
    ///
    /// # Panics
    /// If the name is empty or contains `=`, or either contains a zero byte.
    #[track_caller]
    pub fn env(self, name: impl AsRef<OsStr>, value: impl AsRef<OsStr>) -> Program {
        Program { options: self.options.env(name, value), ..self }
    }

    /// Removes an environment variable.
    ///
    /// # Panics
    /// If the name is empty, or contains `=` or a zero byte.
    #[track_caller]
    pub fn env_remove(self, name: impl AsRef<OsStr>) -> Program {
        Program { options: self.options.env_remove(name), ..self }
    }

    /// Puts a file and its folders on the node's disk, synced, before the first start. A restart finds what the program has
    /// left of it. A relative path begins at the working directory. A script with `#!` or an ELF file is executable.
    pub fn file(self, path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> Program {
        self.copied_file(path.as_ref(), content.as_ref(), None, None)
    }

    /// Like [`file`](Program::file), but can set the modification time, as the time since 1970, and the host file
    /// that is recorded when a program opens this one.
    #[doc(hidden)]
    pub fn copied_file(
        mut self,
        path: &Path,
        content: &[u8],
        modified: Option<std::time::Duration>,
        source: Option<inputs::Preloaded>,
    ) -> Program {
        self.files.push(File { path: path.to_owned(), content: content.into(), modified, source });
        self
    }

    /// Sets the permissions of one of its [files](Program::file), or adds a folder with these permissions.
    #[doc(hidden)]
    pub fn mode(mut self, path: &Path, bits: u32, is_folder: bool) -> Program {
        self.modes.push(Mode { path: self.on_node(path), bits, is_folder });
        self
    }

    /// Adds the folder of another program to `PATH`, and makes its installation readable.
    #[doc(hidden)]
    pub fn next_to(mut self, program: &Path) -> Program {
        self.other_programs.push(self.on_node(program));
        self
    }

    /// Makes `PATH` the same for each of the programs that are [`next_to`](Program::next_to) each other.
    #[doc(hidden)]
    pub fn with_shared_path(self) -> Program {
        Program { has_shared_path: true, ..self }
    }

    /// Sets the working directory, which is `/` by default. If the folder exists on the host, it
    /// becomes [readable](Program::readable). A relative path is resolved against the test's
    /// working directory.
    pub fn current_dir(self, folder: impl AsRef<Path>) -> Program {
        Program { folder: Some(on_machine(folder.as_ref())), ..self }
    }

    /// Lets the program read a host file or folder, at the same path. The node's own files take
    /// precedence, and changes go to the node's disk. System folders, such as `/usr` and `/etc`,
    /// and the program's installation folder are always readable.
    pub fn readable(mut self, path: impl AsRef<Path>) -> Program {
        self.readable.push(on_machine(path.as_ref()));
        self
    }

    /// Hides a host folder from the program. Used for the folder where the test writes its results.
    #[doc(hidden)]
    pub fn hidden(self, folder: &Path) -> Program {
        Program { hidden: Some(on_machine(folder)), ..self }
    }

    /// Sets the number of CPUs that the program sees, which is 1 by default. Its threads still run
    /// one at a time. With more than one CPU, they are also preempted for up to 16 ms at randomly
    /// chosen memory accesses. This finds races, but makes runs slower.
    ///
    /// # Panics
    /// If `processors` is not between 1 and 64.
    #[track_caller]
    pub fn processors(self, processors: u32) -> Program {
        assert!((1..=64).contains(&processors), "a node has from 1 to 64 processors, not {processors}");
        Program { processors, ..self }
    }

    /// Preempts the code of a JIT compiler only where that needs no hardware breakpoints, which some hosts lack.
    #[doc(hidden)]
    pub fn without_debug_registers(self) -> Program {
        Program { may_use_debug_registers: false, ..self }
    }

    /// Makes glibc, libstdc++, Perl and Ruby flush the standard output after each line, also in a pipeline. The program still
    /// finds no terminal there.
    #[doc(hidden)]
    pub fn flushing_lines(self) -> Program {
        Program { flushes_lines: true, ..self }
    }

    /// Sets [`Usage::role`](crate::process::Usage::role).
    #[doc(hidden)]
    pub fn role(self, role: &str) -> Program {
        Program { role: role.to_owned(), ..self }
    }

    /// Makes the node a busy machine: the seed draws its speed, and its threads stall or wake up late, by at most this time.
    /// It also bounds the preemptions of a node with several [processors](Program::processors).
    pub fn max_stall(self, longest: Duration) -> Program {
        Program { max_stall: Some(longest), ..self }
    }

    /// Sets the function that names the places of stalls in the trace.
    #[doc(hidden)]
    pub fn locate_with(self, locate: Locate) -> Program {
        Program { locate: Some(locate), ..self }
    }

    /// Calls `observer` with the signal and the receiving thread whenever a signal ends a process
    /// on this program's node. The observer must not use the world.
    #[doc(hidden)]
    pub fn on_fatal_signal(mut self, observer: impl Fn(i32, &ThreadState) + 'static) -> Program {
        self.on_fatal_signal.push(Rc::new(observer));
        self
    }

    /// Calls `observer` whenever a descendant of this program ends, unless the test has stopped it.
    #[doc(hidden)]
    pub fn on_child_end(mut self, observer: impl Fn(&ChildEnd) + 'static) -> Program {
        self.on_child_end.push(Rc::new(observer));
        self
    }

    /// Tells `observer` how the processes of this program use pipes, if it is [`flushing_lines`](Program::flushing_lines).
    #[doc(hidden)]
    pub fn on_pipe_event(mut self, observer: impl Fn(&PipeEvent) + 'static) -> Program {
        self.on_pipe_event.push(Rc::new(observer));
        self
    }

    /// Sets the number of the user and of the group, which is 1000 by default. Permissions are checked for the
    /// files that programs of the node create.
    pub fn user(self, user: u32) -> Program {
        Program { user, ..self }
    }

    /// Sets the bytes of memory of the node, which are 4 GiB by default. Its programs see this size, and may reserve any
    /// amount. If together they use more, shared memory included, the run ends with a finding.
    pub fn memory(self, bytes: u64) -> Program {
        Program { memory: bytes, ..self }
    }

    /// Sets whether a feature of Linux that is not simulated ends the run with a finding. By default the program gets the
    /// error of a kernel without it, and [`Sim::executables`](crate::Sim::executables) lists it.
    pub fn strict(self, is_strict: bool) -> Program {
        Program { is_strict, ..self }
    }

    /// Makes the standard input a pipe that [`World::write_stdin`](crate::World::write_stdin) fills. By default it is empty.
    pub fn piped_stdin(self) -> Program {
        Program { has_input: true, ..self }
    }

    /// Leaves the lines of the standard output out of the trace, for a program whose lines are messages that it has anyway.
    #[doc(hidden)]
    pub fn without_log_of_stdout(self) -> Program {
        Program { is_stdout_logged: false, ..self }
    }

    /// Calls `reader` with the bytes of the standard output and error, at the virtual time at which they are written.
    pub fn on_output(mut self, reader: impl Fn(Stream, &[u8]) + 'static) -> Program {
        self.on_output.push(Rc::new(reader));
        self
    }

    /// Calls `reader` with each line of the standard output and error, without its `\n`, at the virtual time at which it is
    /// complete. A last line without `\n` comes when the program ends, unless its node was stopped.
    pub fn on_line(mut self, reader: impl Fn(Stream, &[u8]) + 'static) -> Program {
        self.on_line.push(Rc::new(reader));
        self
    }

    /// Calls `reader` with each write of its node to `REPORTS`, and with a number for the open file.
    #[doc(hidden)]
    pub fn on_report(self, reader: impl Fn(u64, &[u8]) + 'static) -> Program {
        Program { on_report: Some(Rc::new(reader)), ..self }
    }

    /// Runs the program in a container image. The program is looked up in its own `PATH`, and
    /// inherits no environment variables.
    #[doc(hidden)]
    pub fn container(self, container: Container) -> Program {
        Program { container: Some(container.into()), ..self }
    }

    /// Sets the address of its node.
    #[doc(hidden)]
    pub fn address(self, address: IpAddr) -> Program {
        Program { address: Some(address), ..self }
    }

    /// Calls `observer` each time that the program ends.
    pub fn on_exit(mut self, observer: impl Fn(Exit) + 'static) -> Program {
        self.on_exit.push(Rc::new(observer));
        self
    }

    /// Returns the absolute path of the file that will run, which was either added with
    /// [`file`](Program::file) or is on the host. A name without a slash is looked up in the test's
    /// `PATH`. A relative path is resolved against [`current_dir`](Program::current_dir), or else
    /// the test's working directory.
    ///
    /// # Errors
    /// If there is no such file, or it is not executable.
    pub fn find(&self) -> Result<PathBuf, String> {
        if self.container.is_some() {
            return Ok(self.name.clone());
        }
        let (name, own) = (self.name.display(), self.on_node(&self.name));
        if self.files.iter().any(|file| self.on_node(&file.path) == own) {
            return Ok(own);
        }
        guard::unguarded(|| {
            if !self.name.as_os_str().as_encoded_bytes().contains(&b'/') {
                let folders = inputs::var("PATH").unwrap_or_default();
                let mut paths = std::env::split_paths(&folders).map(|it| on_machine(&it).join(&self.name));
                let found = paths.find(|path| check_executable(path).is_ok());
                return found
                    .ok_or(format!("there is no program '{name}' in PATH; for a file, write './{name}'"));
            }
            let folder = self.folder.clone().unwrap_or_else(|| on_machine(Path::new(".")));
            let path = normalized(&folder.join(&self.name));
            check_executable(&path)
                .map_err(|why| format!("cannot run {}: {why}", path.display()))
                .map(|()| path)
        })
    }

    /// Returns the working directory.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.as_deref().unwrap_or(Path::new("/"))
    }

    /// Returns the absolute path that a path means on the node.
    pub(crate) fn on_node(&self, path: &Path) -> PathBuf {
        normalized(&self.folder().join(path))
    }
}

fn check_executable(path: &Path) -> Result<(), String> {
    let found = inputs::metadata(path).map_err(|error| error.to_string())?;
    if found.mode & 0o111 == 0 {
        return Err("it is not executable; use chmod +x".to_owned());
    }
    if found.is_file() { Ok(()) } else { Err("it is not a file".to_owned()) }
}

/// Returns the absolute path that a path means for the test.
fn on_machine(path: &Path) -> PathBuf {
    normalized(&guard::unguarded(inputs::current_dir).unwrap_or_default().join(path))
}

/// Removes `.` and `..` from an absolute path.
fn normalized(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = result.pop(),
            part => result.push(part),
        }
    }
    result
}

impl fmt::Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program")
            .field("name", &self.name)
            .field("options", &self.options)
            .finish_non_exhaustive()
    }
}
