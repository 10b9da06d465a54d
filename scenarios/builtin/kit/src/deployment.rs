//! The processes that `stormglass cluster` starts for one system.

use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;

use crate::addresses::reserve_port;

/// The command lines of a system's servers and clients. All of them run in one directory.
#[derive(Default)]
pub struct Deployment {
    /// The server processes.
    pub servers: Vec<Server>,
    /// Client commands that prepare the system. Each is repeated until it succeeds, before the load begins.
    pub setup: Vec<String>,
    /// Client commands that change the system while the load runs, in turn.
    pub changes: Vec<String>,
    /// The client command that generates load, without the options that all loads have.
    pub load: String,
    /// The model against which `stormglass check` checks the history; for transactions followed by `--level` and the
    /// level.
    pub model: &'static str,
    /// The time between two kills, for a system that would not recover in the usual one, or a job that would end
    /// before the first kill.
    pub kill_every: Option<Duration>,
    /// Whether no server can take the place of one that has lost its directory. `--lose-data` then gives each directory back
    /// once its server has refused to start without it.
    pub has_only_copies: bool,
    /// Environment variables of all processes.
    pub environment: Vec<(&'static str, String)>,
    /// Files that the processes read, by name.
    pub files: Vec<(String, Vec<u8>)>,
    /// For a system that runs a job in place of a load: checks its output. The job is over when the first server
    /// ends.
    pub job_check: Option<JobCheck>,
    /// Whether a job that has ended can run again. If so, every server is killed even if the job ends early, and a
    /// second run checks the restarted servers.
    pub is_job_repeatable: bool,
    /// Listeners that keep the ports free until the servers start.
    reserved: Vec<TcpListener>,
}

/// Checks the output of a job in the directory of its processes; `Err` says what is wrong with it.
pub type JobCheck = fn(&Path) -> io::Result<Result<String, String>>;

/// One server process.
#[derive(Clone)]
pub struct Server {
    /// Its name, and that of its data directory.
    pub name: String,
    /// The arguments of `stormglass`.
    pub line: String,
    /// Whether its data is only in its memory, so that it is suspended where others are killed.
    pub is_in_memory: bool,
}

impl Deployment {
    /// Returns a free address on the loopback interface.
    pub fn address(&mut self) -> io::Result<String> {
        let listener = reserve_port(IpAddr::V4(Ipv4Addr::LOCALHOST))?;
        let address = listener.local_addr()?.to_string();
        self.reserved.push(listener);
        Ok(address)
    }

    /// Adds a server that `stormglass LINE --data NAME` runs.
    pub fn server(&mut self, name: &str, line: &str) {
        let line = format!("{line} --data {name}");
        self.servers.push(Server { name: name.to_owned(), line, is_in_memory: false });
    }

    /// Adds a server that `stormglass LINE` runs, and that loses its data when it is killed.
    pub fn server_in_memory(&mut self, name: &str, line: &str) {
        self.servers.push(Server { name: name.to_owned(), line: line.to_owned(), is_in_memory: true });
    }

    /// Adds a server that `stormglass LINE` runs, and that may be killed although its data is in memory: another one has it, too.
    pub fn server_without_data(&mut self, name: &str, line: &str) {
        self.servers.push(Server { name: name.to_owned(), line: line.to_owned(), is_in_memory: false });
    }

    /// Adds the process whose end is that of a job, which `stormglass LINE` runs and resumes. `check` is for its
    /// output. To be called before any server is added.
    pub fn job(&mut self, line: &str, check: JobCheck) {
        self.servers.push(Server { name: "job".to_owned(), line: line.to_owned(), is_in_memory: true });
        self.job_check = Some(check);
    }

    /// Adds servers that replicate one service. Returns their addresses, separated by commas.
    pub fn replicas(&mut self, name: &str, line: &str, count: usize) -> io::Result<String> {
        let addresses: Vec<String> = (0..count).map(|_| self.address()).collect::<Result<_, _>>()?;
        let peers: Vec<String> =
            addresses.iter().zip(1..).map(|(address, id)| format!("{id}={address}")).collect();
        for id in 1..=count {
            self.server(&format!("{name}-{id}"), &format!("{line} --id {id} --peers {}", peers.join(",")));
        }
        Ok(addresses.join(","))
    }

    /// Frees the ports, so that the servers can listen on them.
    pub fn release_ports(&mut self) {
        self.reserved.clear();
    }
}
