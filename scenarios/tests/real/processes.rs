//! Runs the command `stormglass` as processes, which end with their test at the latest.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The token of the MapReduce jobs whose workers the test starts itself.
const TOKEN: &str = "of-the-tests";

/// Polls until `ask` returns a value, and fails after a minute. `what` is what the test waits for.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "waits for other processes, outside every world")]
pub(crate) fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let clock = stormglass_harness::internal::Stopwatch::start();
    while clock.elapsed() < Duration::from_secs(60) {
        if let Some(answer) = ask() {
            return answer;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("timed out after a minute, waiting for {what}");
}

/// Returns the first key of a load, from the first line that it prints.
pub(crate) fn first_key(out: &str) -> Option<String> {
    let (line, _) = out.split_once('\n')?;
    let (_, keys) = line.split_once("keys ")?;
    keys.split_whitespace().next().map(str::to_owned)
}

/// A process of the command, killed when dropped.
pub(crate) struct Process {
    child: Child,
    line: String,
    out: PathBuf,
    err: PathBuf,
}

/// The exit code and the output of a process.
pub(crate) struct Finished {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Process {
    /// Starts a command line in `folder`, to which its output is written, too.
    pub(crate) fn start(folder: &Path, line: &str) -> Process {
        Process::spawn(folder, line, None)
    }

    /// Starts a command line under a limit of the shell's `ulimit`, such as `-n 64`.
    pub(crate) fn start_under(folder: &Path, limit: &str, line: &str) -> Process {
        Process::spawn(folder, line, Some(limit))
    }

    fn spawn(folder: &Path, line: &str, limit: Option<&str>) -> Process {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let (out, err) = (folder.join(format!("{number}.out")), folder.join(format!("{number}.err")));
        let mut command = match limit {
            None => Command::new(env!("CARGO_BIN_EXE_stormglass")),
            Some(limit) => {
                let mut shell = Command::new("sh");
                shell.args(["-c", &format!("ulimit {limit}; exec \"$@\""), "sh"]);
                shell.arg(env!("CARGO_BIN_EXE_stormglass"));
                shell
            }
        };
        let child = command
            .args(line.split_whitespace())
            .current_dir(folder)
            .env(
                "STORMGLASS_JOB_TOKEN",
                if line.contains("--listen") || line.contains("--join") { TOKEN } else { "" },
            )
            .env_remove("CARGO")
            .env_remove("CLICOLOR_FORCE")
            .stdin(Stdio::null())
            .stdout(File::create(&out).unwrap())
            .stderr(File::create(&err).unwrap())
            .spawn()
            .unwrap();
        Process { child, line: line.to_owned(), out, err }
    }

    /// Returns what the process has printed so far.
    pub(crate) fn out(&self) -> String {
        fs::read_to_string(&self.out).unwrap()
    }

    pub(crate) fn err(&self) -> String {
        fs::read_to_string(&self.err).unwrap()
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Kills the process with SIGKILL, and fails if it has ended before.
    #[track_caller]
    pub(crate) fn kill_9(mut self) {
        assert!(self.is_running(), "{} ended by itself: {}", self.line, self.err());
        self.child.kill().unwrap();
        assert_eq!(self.child.wait().unwrap().signal(), Some(9), "{}", self.line);
    }

    /// Asks the process to end. The tests may run as a background job, which ignores the SIGINT of Ctrl-C.
    pub(crate) fn interrupt(&self) {
        let status = Command::new("kill").args(["-TERM", &self.child.id().to_string()]).status().unwrap();
        assert!(status.success(), "not running: {}", self.line);
    }

    /// Waits for the end of the process.
    #[track_caller]
    pub(crate) fn wait(mut self) -> Finished {
        let line = self.line.clone();
        let status = until(&format!("the end of `{line}`"), || self.child.try_wait().unwrap());
        Finished { code: status.code(), out: self.out(), err: self.err() }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

impl Finished {
    /// Expects this exit code.
    #[track_caller]
    pub(crate) fn code(self, code: i32) -> Finished {
        assert_eq!(self.code, Some(code), "stdout:\n{}\nstderr:\n{}", self.out, self.err);
        self
    }

    /// Expects this text on stdout.
    #[track_caller]
    pub(crate) fn stdout(self, text: &str) -> Finished {
        assert!(self.out.contains(text), "no {text:?} in stdout:\n{}\nstderr:\n{}", self.out, self.err);
        self
    }

    /// Expects this text on stderr, and no panic.
    #[track_caller]
    pub(crate) fn stderr(self, text: &str) -> Finished {
        assert!(self.err.contains(text), "no {text:?} in stderr:\n{}\nstdout:\n{}", self.err, self.out);
        assert!(!self.err.contains("panicked"), "{}", self.err);
        self
    }
}

/// Returns an address with a port that was free a moment ago. It lies below the ports for outgoing
/// connections: a client that calls the port of a dead server could be given that very port, and be connected
/// to itself.
pub(crate) fn free_address() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let address = |_| {
        let step = NEXT.fetch_add(1, Ordering::Relaxed);
        let port = 20_000 + (std::process::id().wrapping_mul(61) + step) % 12_000;
        let address = format!("127.0.0.1:{port}");
        TcpListener::bind(&address).is_ok().then_some(address)
    };
    (0..12_000).find_map(address).expect("a free port")
}

/// A server of `serve kv` and the flags that start it.
pub(crate) struct Server {
    folder: PathBuf,
    address: String,
    flags: &'static str,
    process: Option<Process>,
}

impl Server {
    /// Starts `serve kv` with these flags.
    pub(crate) fn start(folder: &Path, flags: &'static str) -> Server {
        let mut server = Server { folder: folder.to_owned(), address: free_address(), flags, process: None };
        server.restart();
        server
    }

    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Returns what the server has printed on stderr since its last start.
    pub(crate) fn err(&self) -> String {
        self.process.as_ref().map_or_else(String::new, Process::err)
    }

    /// Kills the server if it runs, and starts it with the same data and address.
    #[track_caller]
    pub(crate) fn restart(&mut self) {
        if let Some(process) = self.process.take() {
            process.kill_9();
        }
        let line = format!("serve kv --listen {} {}", self.address, self.flags);
        let mut process = Process::start(&self.folder, &line);
        until("a server that answers", || {
            assert!(process.is_running(), "`{line}` ended: {}", process.err());
            (self.client("--timeout 1s get nothing").wait().code == Some(1)).then_some(())
        });
        self.process = Some(process);
    }

    /// Starts `client kv`.
    pub(crate) fn client(&self, line: &str) -> Process {
        Process::start(&self.folder, &format!("client kv --server {} {line}", self.address))
    }

    /// Returns the version of a key, 0 if the key does not exist.
    #[track_caller]
    pub(crate) fn version(&self, key: &str) -> u64 {
        let output = self.client(&format!("get {key}")).wait();
        if output.code == Some(1) {
            return 0;
        }
        output.code(0).out.split('\t').next().unwrap().parse().unwrap()
    }
}
