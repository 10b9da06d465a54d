//! What one built-in system adds to the harness: its stories, its planted bugs and its commands.

use std::future::Future;
use std::io;

use clap::{ArgMatches, Args};
use stormglass_systems::bugs::Known;
use stormglass_systems::probe::Ghost;
use stormglass_systems::server_config::ServerConfig;

use super::{Deployment, memory_server};
use crate::Story;
use stormglass_harness::internal::{CommandError, CommandResult};

/// The entry of one system. A new system is a function `system()` in its folder's `mod.rs` that returns one:
///
/// ```ignore
/// System::new("ping", "A server that counts its requests", stories).server("Run the server", server::run)
/// ```
pub(crate) struct System {
    /// Its name on the command line, and the first part of its stories' names.
    pub(crate) name: &'static str,
    /// What it is, as one line of `--help`.
    pub(crate) summary: &'static str,
    /// The bugs that can be planted in it, and its harmless variants.
    pub(crate) bugs: Vec<PlantedBug>,
    /// What `stormglass serve NAME ROLE` runs.
    pub(crate) roles: Vec<Program>,
    /// What `stormglass client NAME` runs.
    pub(crate) client: Option<Program>,
    /// What `stormglass NAME` runs, for a system that is more than servers and their clients.
    pub(crate) command: Option<Program>,
    /// Lays out what `stormglass cluster NAME` starts.
    pub(crate) cluster: Option<Deploy>,
    stories: fn() -> Vec<Story>,
}

/// Fills in the processes of a cluster.
pub(crate) type Deploy = fn(&mut Deployment) -> io::Result<()>;

/// A bug of a system, or a harmless variant.
pub(crate) struct PlantedBug {
    pub(crate) name: &'static str,
    /// The story that must catch it; of a harmless variant, the story that must not report it.
    pub(crate) story: &'static str,
    pub(crate) is_harmless: bool,
}

impl System {
    /// A system with these stories and nothing else.
    pub(crate) fn new(name: &'static str, summary: &'static str, stories: fn() -> Vec<Story>) -> System {
        let (bugs, roles) = (Vec::new(), Vec::new());
        System { name, summary, bugs, roles, client: None, command: None, cluster: None, stories }
    }

    /// Adds the bugs that the system's `bugs` module declares.
    pub(crate) fn bugs<B: Known>(mut self) -> System {
        self.bugs = B::ALL
            .iter()
            .map(|bug| PlantedBug { name: bug.name(), story: bug.story(), is_harmless: bug.is_harmless() })
            .collect();
        self
    }

    /// Adds a role: one kind of process that the system consists of.
    pub(crate) fn role<P: Execute>(mut self, name: &'static str, summary: &'static str) -> System {
        self.roles.push(Program::new(name, summary, P::execute));
        self
    }

    /// Adds the role `server` of a system whose server keeps its data in memory, and the bugs that can be planted
    /// in it.
    pub(crate) fn server<B, G, F>(self, summary: &'static str, run: fn(ServerConfig<B, G>) -> F) -> System
    where
        B: Known,
        G: Ghost,
        F: Future<Output = io::Result<()>> + 'static,
    {
        let name = self.name;
        let execute = move |serve: memory_server::Serve| serve.run(name, run);
        let mut system = self.bugs::<B>();
        system.roles.push(Program::new("server", summary, execute));
        system
    }

    /// Adds `stormglass client NAME`.
    pub(crate) fn client<P: Execute>(mut self, summary: &'static str) -> System {
        self.client = Some(Program::new(self.name, summary, P::execute));
        self
    }

    /// Adds `stormglass NAME`.
    pub(crate) fn command<P: Execute>(mut self, summary: &'static str) -> System {
        self.command = Some(Program::new(self.name, summary, P::execute));
        self
    }

    /// Adds `stormglass cluster NAME`.
    pub(crate) fn cluster(mut self, deploy: Deploy) -> System {
        self.cluster = Some(deploy);
        self
    }

    /// Returns its stories, without the bugs that [`stories`](super::stories) adds.
    pub(crate) fn stories(&self) -> Vec<Story> {
        (self.stories)()
    }
}

/// The arguments of a subcommand, which know how to run it.
pub(crate) trait Execute: Args + 'static {
    /// Runs the subcommand, and returns its exit code.
    fn execute(self) -> CommandResult;
}

/// A subcommand that a system adds to the command line.
pub(crate) struct Program {
    pub(crate) name: &'static str,
    /// The subcommand as clap parses it.
    pub(crate) command: clap::Command,
    execute: Box<dyn Fn(&ArgMatches) -> CommandResult>,
}

impl Program {
    fn new<P: Args + 'static>(
        name: &'static str,
        summary: &'static str,
        execute: impl Fn(P) -> CommandResult + 'static,
    ) -> Program {
        let command = P::augment_args(clap::Command::new(name)).about(summary).long_about(None::<&str>);
        let execute = move |matches: &ArgMatches| match P::from_arg_matches(matches) {
            Ok(program) => execute(program),
            Err(error) => Err(CommandError::usage(error.to_string())),
        };
        Program { name, command, execute: Box::new(execute) }
    }

    /// Runs the subcommand with the arguments that clap has parsed.
    pub(crate) fn execute(&self, matches: &ArgMatches) -> CommandResult {
        (self.execute)(matches)
    }
}
