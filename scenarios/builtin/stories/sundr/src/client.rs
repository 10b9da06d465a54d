//! `stormglass client sundr`: reads and changes files.

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use stormglass_checker::models::kv::Kv;
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_key_files::read_secret;
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, OneServer, UNKNOWN, print_result};
use stormglass_kit::data_dir::{Owned, Owner, own};
use stormglass_kit::load::{LoadCommand, PlainClerk, PlainWorker};
use stormglass_signature::SecretKey;
use stormglass_sim::real;
use stormglass_sundr::client::{self, Config, Error};
use stormglass_sundr::message::{File, Principal};
use stormglass_sundr::protocol::Settings;
use stormglass_sundr::spec;

use crate::serve::read_settings;

#[derive(Args)]
pub(crate) struct Client {
    #[command(flatten)]
    server: OneServer,
    /// File with the public keys of the users, the same as that of the server
    #[arg(long, value_name = "FILE")]
    keys: PathBuf,
    /// File with the secret key of the user. A load needs one for each client
    #[arg(long = "secret", value_name = "FILE,…", required = true, value_delimiter = ',')]
    secrets: Vec<PathBuf>,
    /// Directory in which the users remember what they have done. Without it, the server could deceive them
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Print the content of a file
    Get {
        /// The file: u2/NAME is one of user 2, g0/NAME one of all users
        file: File,
    },
    /// Give a file a new content
    Put {
        /// The file: u2/NAME is one of user 2, g0/NAME one of all users
        file: File,
        /// The content
        content: String,
    },
    /// Run many clients at once, and record a history that `stormglass check` can check
    Load(LoadCommand),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        let settings = read_settings(&self.keys)?;
        let users = self.secrets.iter().map(|secret| self.user(secret, &settings));
        let users: Vec<(u32, SecretKey)> = users.collect::<Result<_, _>>()?;
        let user = |number: usize| {
            let (user, key) = users.get(number).cloned().ok_or_else(|| {
                CommandError::usage(format!("--secret: {} keys are too few for the clients", users.len()))
            })?;
            self.open(user, key, &settings)
        };
        real::block_on(async {
            self.server.resolve().await?;
            match &self.command {
                Command::Get { file } => match user(0)?.get(file).await {
                    Ok(Some(content)) => print_result(&String::from_utf8_lossy(&content), 0),
                    Ok(None) => print_result("no file", NO),
                    Err(error) => self.failed(&error, "nothing was read"),
                },
                Command::Put { file, content } => match user(0)?.put(file, content).await {
                    Ok(()) => print_result("done", 0),
                    Err(error) => {
                        self.failed(&error, "perhaps done; else the next operation of the user does it")
                    }
                },
                Command::Load(load) => {
                    // Fails before the load if there are too few keys.
                    let clerks = (0..load.load.clients()).map(&user);
                    let clerks = RefCell::new(clerks.collect::<Result<Vec<_>, _>>()?.into_iter());
                    let worker = |number, keys: &_, probe: spec::Probe| {
                        let mut clerk = clerks.borrow_mut().next().expect("there is one for each client");
                        probe.observe(|| spec::Observation::Began(clerk.config.settings.clone()));
                        clerk.config.probe = probe;
                        PlainWorker::new(clerk, number, keys)
                    };
                    let (answered, probe) = load.run(worker).await?;
                    load.load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
                    if answered > 0 { Ok(0) } else { self.server.no_answer("nothing was measured") }
                }
            }
        })?
    }
}

impl Client {
    /// Finds out whose key this is.
    fn user(&self, secret: &Path, settings: &Settings) -> Result<(u32, SecretKey), CommandError> {
        let key = read_secret(secret)?;
        let user = settings.users.iter().position(|user| *user == key.public()).ok_or_else(|| {
            let (secret, keys) = (secret.display(), self.keys.display());
            CommandError::usage(format!("--secret {secret}: {keys} has no such user"))
        })?;
        Ok((user as u32, key))
    }

    /// Prepares the client of a user.
    fn open(&self, user: u32, key: SecretKey, settings: &Settings) -> Result<Clerk, CommandError> {
        let directory = self.data.join(format!("user-{user}"));
        let mark = format!("User {user} of `stormglass client sundr` keeps its last operation here.\n");
        let lock = own(&directory, &Owner { system: "sundr", mark: &mark })?;
        let retry = self.server.timeout.retry();
        let config = Config::new(&self.server.server, user, key, settings.clone());
        Ok(Clerk { config: Config { directory, retry, ..config }, client: None, _lock: lock })
    }

    fn failed(&self, error: &Error, consequence: &str) -> CommandResult {
        match error {
            Error::Unanswered => self.server.no_answer(consequence),
            Error::Alarm(_) => print_result(&error.to_string(), UNKNOWN),
            Error::Denied(_) | Error::Log(_) => Err(CommandError::usage(error.to_string())),
        }
    }
}

/// A client that is opened by its first operation.
struct Clerk {
    config: Config,
    client: Option<client::Client>,
    /// The lock on its directory.
    _lock: Owned,
}

impl Clerk {
    async fn open(&mut self) -> Result<&mut client::Client, Error> {
        if self.client.is_none() {
            self.client = Some(client::Client::open(self.config.clone()).await?);
        }
        self.client.as_mut().ok_or(Error::Unanswered)
    }

    async fn get(&mut self, file: &File) -> Result<Option<Vec<u8>>, Error> {
        self.open().await?.fetch(file).await
    }

    async fn put(&mut self, file: &File, content: &str) -> Result<(), Error> {
        self.open().await?.modify(file, content.as_bytes()).await
    }
}

/// Uses files of the group for the keys.
impl PlainClerk for Clerk {
    async fn value(&mut self, key: &str) -> Option<Option<String>> {
        let content = self.get(&shared(key)).await.ok()?;
        Some(content.map(|content| String::from_utf8_lossy(&content).into_owned()))
    }

    async fn set(&mut self, key: &str, value: &str) -> bool {
        self.put(&shared(key), value).await.is_ok()
    }
}

fn shared(name: &str) -> File {
    File { owner: Principal::Group(0), name: name.to_owned() }
}
