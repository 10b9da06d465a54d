//! `stormglass client dfs`: reads and changes files.

use clap::{Args, Subcommand, ValueEnum};
use stormglass_dfs::bugs::Bugs;
use stormglass_dfs::client::{self, Caching};
use stormglass_dfs::message::Action;
use stormglass_dfs::spec::Probe;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, OneServer, print_result};
use stormglass_kit::load::{LoadCommand, PlainClerk};
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    server: OneServer,
    /// How clients find out that their cached copies are stale
    #[arg(long, value_enum, default_value = "promises")]
    caching: Choice,
    #[command(subcommand)]
    command: Command,
}

#[derive(Clone, Copy, ValueEnum)]
enum Choice {
    /// The server tells them (AFS)
    Promises,
    /// They ask whenever they open a file (NFS)
    Asks,
}

#[derive(Subcommand)]
enum Command {
    /// Print the content of a file
    Read {
        /// Path of the file
        path: String,
    },
    /// Replace the content of a file
    Write {
        /// Path of the file
        path: String,
        /// New content
        content: String,
    },
    /// Create an empty file
    Create {
        /// Path of the file
        path: String,
    },
    /// Remove a file
    Remove {
        /// Path of the file
        path: String,
    },
    /// Give a file another path, and replace what is there
    Rename {
        /// Path of the file
        path: String,
        /// New path
        to: String,
    },
    /// Run many clients at once, and write what they did
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            self.server.resolve().await?;
            match &self.command {
                Command::Read { path } => match self.client(Probe::disabled()).read(path).await {
                    Ok(Some(content)) => print_result(&content, 0),
                    Ok(None) => print_result("no such file", NO),
                    Err(_) => self.server.no_answer("nothing was read"),
                },
                Command::Write { path, content } => {
                    self.change(path, Action::Write(content.clone()), "").await
                }
                Command::Create { path } => self.change(path, Action::Create, "the file exists").await,
                Command::Remove { path } => self.change(path, Action::Remove, "no such file").await,
                Command::Rename { path, to } => {
                    self.change(path, Action::Rename(to.clone()), "no such file").await
                }
                Command::Load(load) => self.load(load).await,
            }
        })?
    }
}

impl Client {
    fn client(&self, probe: Probe) -> client::Client {
        let retry = self.server.timeout.retry();
        let caching = match self.caching {
            Choice::Promises => Caching::Promises,
            Choice::Asks => Caching::Asks,
        };
        client::Client::new(self.server.server.clone(), caching, retry, Bugs::NONE, probe)
    }

    async fn change(&self, path: &str, action: Action, refusal: &str) -> CommandResult {
        match self.client(Probe::disabled()).change(path, action).await {
            Ok(true) => print_result("done", 0),
            Ok(false) => print_result(refusal, NO),
            Err(_) => self.server.no_answer("the file is perhaps changed, or will be"),
        }
    }

    async fn load(&self, command: &LoadCommand) -> CommandResult {
        let answered = command.run_plain(|probe| Loaded(self.client(probe))).await?;
        if answered > 0 { Ok(0) } else { self.server.no_answer("nothing was measured") }
    }
}

/// A client under load.
struct Loaded(client::Client);

impl PlainClerk for Loaded {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        self.0.read(key).await.ok()
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.0.write(key, value).await.is_ok()
    }
}
