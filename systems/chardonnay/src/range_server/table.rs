//! The lists on disk. They are read when a transaction needs them, and written when they have not been used for a while.

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::try_join_all;
use stormglass_base::rsm::{decode, encode};
use stormglass_base::server_error::ServerError;
use stormglass_base::storage::log::LogError;
use stormglass_sim::fs;
use stormglass_sim::time::{sleep, timeout};

use super::Replica;
use crate::message::Epoch;

/// How long a disk may take to read. A server whose disk hangs ends, so that another one leads.
const LIMIT: Duration = Duration::from_secs(2);

impl Replica {
    /// Returns the directory with a file for each list. After a restart all lists are in memory, so it begins empty.
    fn table(&self) -> PathBuf {
        self.config.paxos.directory.join("table")
    }

    fn error(&self, action: &'static str, source: io::Error) -> ServerError {
        LogError::Io { action, path: self.table(), source }.into()
    }

    /// Returns lists as they were before an epoch. Those that are not in memory are read from disk first.
    pub(super) async fn read(&self, keys: &[String], before: Epoch) -> Option<Vec<Vec<i64>>> {
        loop {
            let found = self.state.borrow_mut().range.read(keys, before);
            let absent = match found {
                Ok(found) => return Some(found),
                Err(absent) => absent,
            };
            let loads = try_join_all(absent.into_iter().map(|(key, file)| self.load(key, file)));
            let loaded = timeout(LIMIT, loads).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            if let Err(error) = loaded {
                // Fails if the server has ended.
                _ = self.failures.send(self.error("read", error));
                return None;
            }
        }
    }

    async fn load(&self, key: String, file: u64) -> io::Result<()> {
        let content = fs::read(self.table().join(file.to_string())).await?;
        let versions = decode(&content).map_err(io::Error::other)?;
        match self.state.borrow_mut().range.load(&key, versions) {
            true => Ok(()),
            false => Err(io::Error::other("the disk has lost a list")),
        }
    }

    /// Writes the lists that were not used for a while, and removes them from memory. Ends with an error of the disk.
    pub(super) async fn evict(&self) -> ServerError {
        match self.evict_lists().await {
            Ok(never) => match never {},
            Err(error) => self.error("write", error),
        }
    }

    async fn evict_lists(&self) -> io::Result<Infallible> {
        if fs::try_exists(self.table()).await? {
            fs::remove_dir_all(self.table()).await?;
        }
        fs::create_dir_all(self.table()).await?;
        loop {
            sleep(self.config.keep).await;
            let changed = self.state.borrow_mut().range.evict();
            for (key, file, versions) in changed {
                fs::write(self.table().join(file.to_string()), encode(&versions)).await?;
                self.state.borrow_mut().range.written(&key, versions.len());
            }
        }
    }
}
