//! `stormglass client gfs`: creates files, appends records, and reads them.

use std::cell::RefCell;
use std::rc::Rc;

use clap::{Args, Subcommand};
use stormglass_checker::models::kv::Kv;
use stormglass_gfs::client::{self, Error};
use stormglass_gfs::message::Opened;
use stormglass_gfs::spec::{self, Probe};
use stormglass_harness::internal::{CommandError, CommandResult};
use stormglass_kit::Execute;
use stormglass_kit::client::{NO, OneServer, print_result};
use stormglass_kit::load::{Load, Worker, recorder, unique_name};
use stormglass_sim::rand::below;
use stormglass_sim::real;

#[derive(Args)]
pub(crate) struct Client {
    /// The master
    #[command(flatten)]
    master: OneServer,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Create an empty file
    Create {
        /// Its path
        path: String,
    },
    /// Append a record to a file
    Append {
        /// Path of the file
        path: String,
        /// The record
        record: String,
    },
    /// Print the records of a file
    Records {
        /// Path of the file
        path: String,
    },
    /// Delete a file
    Delete {
        /// Path of the file
        path: String,
    },
    /// Create a file with the present content of another one
    Snapshot {
        /// Path of the other file
        source: String,
        /// Path of the new file
        path: String,
    },
    /// Let many clients append to one file and read it, and record a history that `stormglass check` can check
    Load(Load),
}

impl Execute for Client {
    fn execute(self) -> CommandResult {
        real::block_on(async {
            self.master.resolve().await?;
            if let Command::Load(load) = &self.command {
                return self.load(load).await;
            }
            match self.run().await {
                Ok(true) => print_result("done", 0),
                Ok(false) => print_result("there is a file with this path", NO),
                Err(Error::Unanswered) => self.master.no_answer("perhaps done, or will be"),
                Err(Error::NoChunk) => print_result("no such file", NO),
                Err(error @ Error::TooLong(_)) => Err(CommandError::usage(error.to_string())),
            }
        })?
    }
}

impl Client {
    fn client(&self, probe: Probe) -> client::Client {
        client::Client::new(self.master.server.clone(), self.master.timeout.retry(), probe)
    }

    /// Runs a command on one file. Returns `false` if there is one that must not be.
    async fn run(&self) -> Result<bool, Error> {
        let mut client = self.client(Probe::disabled());
        match &self.command {
            Command::Create { path } => return client.create(path).await,
            Command::Append { path, record } => {
                let file = open(&mut client, path).await?;
                client.append(&file, record.as_bytes()).await?;
            }
            Command::Records { path } => {
                let file = open(&mut client, path).await?;
                for (_, record) in client.records(&file).await? {
                    _ = print_result(&String::from_utf8_lossy(&record.payload), 0);
                }
            }
            Command::Delete { path } if !client.delete(path).await? => return Err(Error::NoChunk),
            Command::Snapshot { source, path } => {
                let source = open(&mut client, source).await?;
                return client.snapshot(&source, path).await;
            }
            Command::Delete { .. } | Command::Load(_) => {}
        }
        Ok(true)
    }

    async fn load(&self, load: &Load) -> CommandResult {
        let path = unique_name();
        let mut client = self.client(Probe::disabled());
        let created = async {
            client.create(&path).await?;
            open(&mut client, &path).await
        };
        let Ok(file) = created.await else { return self.master.no_answer("nothing was measured") };
        let probe = recorder();
        let offsets = Rc::default();
        let new_worker = |number| {
            let (client, offsets) = (self.client(probe.clone()), Rc::clone(&offsets));
            Appender { client, file, number, appended: 0, offsets }
        };
        let answered = load.run(&format!("file {path}"), new_worker).await?;
        load.write::<Kv>("kv", &spec::checkable(&probe.history()))?;
        if answered > 0 { Ok(0) } else { self.master.no_answer("nothing was measured") }
    }
}

async fn open(client: &mut client::Client, path: &str) -> Result<Opened, Error> {
    client.open(path).await?.ok_or(Error::NoChunk)
}

/// A client that appends records, and reads those that any client has appended.
struct Appender {
    client: client::Client,
    file: Opened,
    number: u64,
    appended: u64,
    offsets: Rc<RefCell<Vec<u64>>>,
}

impl Worker for Appender {
    async fn work(&mut self) -> u64 {
        let count = self.offsets.borrow().len() as u64;
        if count == 0 || below(2) == 0 {
            self.appended += 1;
            let record = format!("{}.{}", self.number, self.appended);
            let Ok(offset) = self.client.append(&self.file, record.as_bytes()).await else { return 0 };
            self.offsets.borrow_mut().push(offset);
            return 1;
        }
        let offset = self.offsets.borrow()[below(count) as usize];
        u64::from(self.client.record(&self.file, offset).await.is_ok())
    }
}
