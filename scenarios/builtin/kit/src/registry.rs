//! What one built-in system adds to the harness: its stories, its planted bugs and its commands.

use std::future::Future;
use std::io;

use clap::{ArgMatches, Args};
use stormglass_base::bugs::Known;
use stormglass_base::probe::Ghost;
use stormglass_base::server_config::ServerConfig;
use stormglass_base::server_error::ServerError;
use stormglass_harness::Story;
use stormglass_harness::internal::{CommandError, CommandResult};

use crate::Deployment;
use crate::serve::Listen;

/// The entry of one system. A new system is a function `system()` in its crate of stories that returns one:
///
/// ```text
/// System::new("ping", "A server that counts its requests", stories).server("Run the server", server::run)
/// ```
pub struct System {
    /// Its name on the command line, and the first part of its stories' names.
    pub name: &'static str,
    /// What it is, as one line of `--help`.
    pub summary: &'static str,
    /// The bugs that can be planted in it, and its harmless variants.
    pub bugs: Vec<PlantedBug>,
    /// What `stormglass serve NAME ROLE` runs.
    pub roles: Vec<Program>,
    /// What `stormglass client NAME` runs.
    pub client: Option<Program>,
    /// What `stormglass NAME` runs, for a system that is more than servers and their clients.
    pub command: Option<Program>,
    /// Lays out what `stormglass cluster NAME` starts.
    pub cluster: Option<Deploy>,
    cluster_tests: &'static [&'static str],
    /// The failure for which it is best known, or the problem that it solves.
    pub known_failure: Option<KnownFailure>,
    stories: fn() -> Vec<Story>,
}

/// The failure for which a system is best known.
pub struct KnownFailure {
    /// What goes wrong, as a sentence.
    pub text: &'static str,
    /// The name of the planted bug that shows it.
    pub bug: &'static str,
}

/// Fills in the processes of a cluster.
pub type Deploy = fn(&mut Deployment) -> io::Result<()>;

/// A bug of a system, or a harmless variant.
pub struct PlantedBug {
    /// Its name on the command line.
    pub name: &'static str,
    /// The story that must catch it; of a harmless variant, the story that must not report it.
    pub story: &'static str,
    /// Whether it breaks no promise.
    pub is_harmless: bool,
}

impl System {
    /// A system with these stories and nothing else.
    pub fn new(name: &'static str, summary: &'static str, stories: fn() -> Vec<Story>) -> System {
        let (bugs, roles) = (Vec::new(), Vec::new());
        System {
            name,
            summary,
            bugs,
            roles,
            client: None,
            command: None,
            cluster: None,
            cluster_tests: &[],
            known_failure: None,
            stories,
        }
    }

    /// Adds the bugs that the system's `bugs` module declares.
    pub fn bugs<B: Known>(mut self) -> System {
        self.bugs = B::ALL
            .iter()
            .map(|bug| PlantedBug { name: bug.name(), story: bug.story(), is_harmless: bug.is_harmless() })
            .collect();
        self
    }

    /// Adds a role: one kind of process that the system consists of.
    pub fn role<P: Execute>(mut self, name: &'static str, summary: &'static str) -> System {
        self.roles.push(Program::new(name, summary, P::execute));
        self
    }

    /// Adds the role `server` of a system whose server keeps its data in memory, and the bugs that can be planted
    /// in it.
    pub fn server<B, G, F>(self, summary: &'static str, run: fn(ServerConfig<B, G>) -> F) -> System
    where
        B: Known,
        G: Ghost,
        F: Future<Output = io::Result<()>> + 'static,
    {
        let name = self.name;
        let execute = move |listen: Listen| {
            listen.run(name, async |address| {
                let ended = run(ServerConfig { address: address.clone(), ..ServerConfig::default() }).await;
                ended.map_err(|source| ServerError::Port { address, source })
            })
        };
        let mut system = self.bugs::<B>();
        system.roles.push(Program::new("server", summary, execute));
        system
    }

    /// Adds `stormglass client NAME`.
    pub fn client<P: Execute>(mut self, summary: &'static str) -> System {
        self.client = Some(Program::new(self.name, summary, P::execute));
        self
    }

    /// Adds `stormglass NAME`.
    pub fn command<P: Execute>(mut self, summary: &'static str) -> System {
        self.command = Some(Program::new(self.name, summary, P::execute));
        self
    }

    /// Adds `stormglass cluster NAME`.
    pub fn cluster(mut self, deploy: Deploy) -> System {
        self.cluster = Some(deploy);
        self
    }

    /// Names the stories that are cluster tests. Only they wait for their clients after their function has returned.
    pub fn cluster_tests(mut self, names: &'static [&'static str]) -> System {
        self.cluster_tests = names;
        self
    }

    /// Names the failure for which the system is best known, and the planted bug that shows it.
    pub fn known_failure(mut self, text: &'static str, bug: &'static str) -> System {
        self.known_failure = Some(KnownFailure { text, bug });
        self
    }

    /// Returns its stories, without the bugs that [`stories`] adds.
    pub fn stories(&self) -> Vec<Story> {
        // The other stories await what they check themselves, and many leave a client blocked on purpose.
        let with_ending = |story: Story| {
            if self.cluster_tests.contains(&story.name()) { story } else { story.ends_at_return() }
        };
        let mut stories: Vec<_> =
            (self.stories)().into_iter().map(Story::built_in).map(with_ending).collect();
        // The main story is the swarm, or else the first that does more than count costs.
        let rank =
            |name: &str| [!name.ends_with("/swarm"), !name.contains("/swarm"), name.ends_with("costs")];
        if let Some(main) = stories.iter_mut().min_by_key(|story| rank(story.name())) {
            main.is_main = true;
        }
        stories
    }
}

/// Returns the stories of these systems, with the bugs that it must catch and the harmless variants
/// that it must not report.
pub fn stories(systems: &[System]) -> Vec<Story> {
    let with_bugs = |story: Story| {
        // Some bugs of Raft show only in a story of a service that it replicates.
        let bugs = systems.iter().flat_map(|system| &system.bugs).filter(|bug| bug.story == story.name());
        let (harmless, harmful): (Vec<_>, Vec<_>) = bugs.partition(|bug| bug.is_harmless);
        let names = |bugs: Vec<&PlantedBug>| bugs.into_iter().map(|bug| bug.name).collect::<Vec<_>>();
        story.catches(names(harmful)).tolerates(names(harmless))
    };
    let stories = systems.iter().flat_map(System::stories).map(with_bugs);
    stories.map(|story| if is_lab(&story) { story.requires_fair_schedule() } else { story }).collect()
}

/// The labs' tests check times from beginning to end: two seconds for an agreement, five for an election.
fn is_lab(story: &Story) -> bool {
    story.name().contains("/lab_")
}

/// The arguments of a subcommand, which know how to run it.
pub trait Execute: Args + 'static {
    /// Runs the subcommand, and returns its exit code.
    fn execute(self) -> CommandResult;
}

/// A subcommand that a system adds to the command line.
pub struct Program {
    /// Its name on the command line.
    pub name: &'static str,
    /// The subcommand as clap parses it.
    pub command: clap::Command,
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
    pub fn execute(&self, matches: &ArgMatches) -> CommandResult {
        (self.execute)(matches)
    }
}
