//! The store, which has the input and receives the output; in the paper, GFS.
//!
//! Each attempt of a reduce task writes to its own temporary name. A commit syncs the file, renames it, and
//! syncs the directory. So at any moment, and after any crash, the final name is absent or has the complete
//! output of one attempt (§3.3). Writes and commits may be repeated: late copies of them have no effect.
//!
//! Users can remove or change files at any time, so the store also tells the coordinator whether inputs (`inputs.rs`) and
//! outputs (`receipts.rs`) are as they were.

mod inputs;
mod receipts;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use futures::future::LocalBoxFuture;
use stormglass_base::requests;
use stormglass_base::storage::directory::sync_name;
use stormglass_sim::fs::{self, File};
use stormglass_sim::net::rpc::Server;
use stormglass_sim::reachable;
use stormglass_sim::sync::Mutex;

use self::receipts::{Digest, Receipt};
use crate::bugs::{Bug, Bugs};
use crate::message::{
    Answer, Attempt, Bytes, CheckInputs, CheckOutputs, CommitOutput, JobId, ReadInput, WriteOutput,
};
use crate::slashes::with_slashes;
use crate::spec::{Observation, Probe};

pub(crate) use inputs::real_version;
pub use inputs::{simulated_version, version};
pub use receipts::incomplete_output;

requests! {
    CheckInputs -> Answer<Option<String>>;
    CheckOutputs -> Answer<Vec<u32>>;
    ReadInput -> Answer<Bytes>;
    WriteOutput -> Answer<()>;
    CommitOutput -> Answer<()>;
}

/// The configuration of a store.
#[derive(Debug, Clone)]
pub struct Config {
    /// The input files, in the order of the job's. No others are served.
    pub inputs: Vec<String>,
    /// The directory for the output, created if necessary.
    pub output: PathBuf,
    /// Planted bugs.
    pub bugs: Bugs,
    /// The observer.
    pub probe: Probe,
}

/// Returns the name of an output file.
pub fn name(reduce: u32) -> String {
    format!("mr-out-{reduce}")
}

/// Returns whether a file of the output directory is temporary. Such files can be removed once the job is
/// done.
pub fn is_temporary(name: &str) -> bool {
    name.starts_with(".mr-out-")
}

/// Runs the store of a job without a coordinator at the same address.
///
/// # Errors
/// When the port or the output directory fails.
pub fn run(address: String, job: JobId, config: Config) -> LocalBoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let mut server = Server::bind(&address).await?;
        serve(&mut server, job, config).await?;
        server.serve().await
    })
}

/// Adds the store's requests to those that `server` handles.
pub(super) async fn serve(server: &mut Server, job: JobId, config: Config) -> io::Result<Rc<Store>> {
    fs::create_dir_all(&config.output).await?;
    // Otherwise the directory could be lost with all its files.
    sync_name(&config.output).await.map_err(|(_, error)| error)?;
    // Attempts that an earlier process had received cannot be continued. Files that cannot be removed only
    // use space.
    let shared = Rc::new(Store::new(job, config));
    for entry in fs::read_dir(&shared.config.output).await? {
        if let Some(receipt) = Receipt::parse(&entry.name).filter(|receipt| receipt.job == job) {
            shared.receipts.borrow_mut().entry(receipt.reduce).or_default().push(receipt.digest);
        } else if is_temporary(&entry.name) {
            _ = fs::remove_file(shared.config.output.join(&entry.name)).await;
        }
    }
    let store = shared.clone();
    server.on(move |_, request: CheckInputs| {
        let store = store.clone();
        async move { store.check_inputs(&request).await }
    });
    let store = shared.clone();
    server.on(move |_, request: CheckOutputs| {
        let store = store.clone();
        async move { store.check_outputs(request).await }
    });
    let store = shared.clone();
    server.on(move |_, request: ReadInput| {
        let store = store.clone();
        async move { store.read(request).await.map(Bytes) }
    });
    let store = shared.clone();
    server.on(move |_, request: WriteOutput| {
        let store = store.clone();
        async move { store.write(request).await }
    });
    let store = shared.clone();
    server.on(move |_, request: CommitOutput| {
        let store = store.clone();
        async move {
            let _guard = store.commits.lock().await;
            store.commit(request).await
        }
    });
    Ok(shared)
}

/// The bytes received of an attempt's output; `None` if the attempt must not be committed.
///
/// It is locked while the file is changed. Otherwise a piece could be written and counted while a failed copy
/// of another piece removes the file.
type Received = Rc<Mutex<Option<Digest>>>;

pub(crate) struct Store {
    job: JobId,
    config: Config,
    /// The [`real_version`] of each input when the store started.
    versions: Vec<Option<u64>>,
    /// Outputs that are certainly durable. An existing name does not prove that: an earlier fsync of its
    /// directory may have failed and dropped the change, and the next fsync would then succeed without
    /// writing it.
    durable: RefCell<BTreeSet<u32>>,
    /// Output that this process received, by reduce task and attempt. Data received by an earlier process may
    /// be lost, as may data whose fsync failed; such an attempt must be repeated.
    received: RefCell<BTreeMap<(u32, Attempt), Received>>,
    /// What attempts of each reduce task have committed. A file under the final name counts only if there is any.
    receipts: RefCell<BTreeMap<u32, Vec<Digest>>>,
    /// Held during a commit or the check of an output: of two attempts, the second must find the output of the first.
    commits: Mutex<()>,
}

impl Store {
    fn new(job: JobId, config: Config) -> Store {
        let (durable, received, receipts) = Default::default();
        let versions = config.inputs.iter().map(|path| real_version(path)).collect();
        Store { job, config, versions, durable, received, receipts, commits: Mutex::new(()) }
    }

    /// Rejects requests for another job. A worker may still work for an earlier job at the same address.
    fn check_job(&self, job: JobId) -> Answer<()> {
        if job == self.job || self.config.bugs.has(Bug::JobNotLookedAt) {
            return Ok(());
        }
        reachable!("mapreduce: a store was asked for another job");
        Err("it serves another job".to_owned())
    }

    fn received(&self, reduce: u32, attempt: Attempt) -> Received {
        self.received.borrow_mut().entry((reduce, attempt)).or_default().clone()
    }

    fn final_path(&self, reduce: u32) -> PathBuf {
        self.config.output.join(name(reduce))
    }

    fn temporary_path(&self, reduce: u32, attempt: Attempt) -> PathBuf {
        if self.config.bugs.has(Bug::TemporaryNameWithoutAttempt) {
            return self.config.output.join(format!(".mr-out-{reduce}"));
        }
        self.config.output.join(format!(".mr-out-{reduce}.{attempt}"))
    }

    fn path_to_write(&self, reduce: u32, attempt: Attempt) -> PathBuf {
        let is_final = self.config.bugs.has(Bug::WritesFinalName);
        if is_final { self.final_path(reduce) } else { self.temporary_path(reduce, attempt) }
    }

    async fn read(&self, request: ReadInput) -> Answer<Vec<u8>> {
        self.check_job(request.job)?;
        let path = self.config.inputs.get(request.input as usize);
        let path = path.ok_or_else(|| format!("there is no input {}", request.input))?;
        let failed = |error: io::Error| format!("{path}: {error}");
        let file = File::open(path).await.map_err(failed)?;
        if self.versions[request.input as usize].is_some_and(|first| real_version(path) != Some(first)) {
            return Err(format!("{path}: the file has changed since the start of the job"));
        }
        let mut bytes = vec![0; request.length.min(1 << 22) as usize];
        let count = file.read_at(&mut bytes, request.offset).await.map_err(failed)?;
        bytes.truncate(count);
        Ok(bytes)
    }

    async fn write(&self, request: WriteOutput) -> Answer<()> {
        self.check_job(request.job)?;
        let path = self.path_to_write(request.reduce, request.attempt);
        let failed = |error: io::Error| format!("{}: {error}", with_slashes(&path));
        let received = self.received(request.reduce, request.attempt);
        let mut received = received.lock().await;
        let mut digest = received.unwrap_or_default();
        if request.offset > digest.length {
            return Err(format!("{}: the data before byte {} is lost", with_slashes(&path), request.offset));
        }
        // Not truncated: a late copy of the first piece must not remove the others. Bytes that an earlier
        // process received of the same attempt are equal.
        let mut options = File::options();
        let written = async {
            let file = options.write(true).create(true).open(&path).await?;
            file.write_all_at(&request.bytes.0, request.offset).await
        };
        if let Err(error) = written.await
            && !self.config.bugs.has(Bug::WriteNotLookedAt)
        {
            // Removed at once, because the disk may be full.
            self.discard(request.reduce, request.attempt, &mut received).await;
            return Err(failed(error));
        }
        // A late copy of a piece adds nothing.
        digest.append(request.bytes.0.get((digest.length - request.offset) as usize..).unwrap_or_default());
        *received = Some(digest);
        Ok(())
    }

    async fn commit(&self, request: CommitOutput) -> Answer<()> {
        self.check_job(request.job)?;
        let (temporary, path) =
            (self.temporary_path(request.reduce, request.attempt), self.final_path(request.reduce));
        let failed = |error: io::Error| format!("{}: {error}", with_slashes(&path));
        if fs::try_exists(&path).await.map_err(failed)?
            && self.receipts.borrow().contains_key(&request.reduce)
        {
            if !self.durable.borrow().contains(&request.reduce) {
                self.publish_again(request.reduce).await.map_err(failed)?;
            }
            if fs::remove_file(&temporary).await.is_ok() {
                reachable!("mapreduce: an output was there before an attempt could commit its own");
            }
            return Ok(());
        }
        let received = self.received(request.reduce, request.attempt);
        let mut received = received.lock().await;
        let Some(digest) = received.filter(|digest| digest.length == request.length) else {
            let path = with_slashes(&temporary);
            return Err(format!("{path}: some of its {} bytes are missing", request.length));
        };
        let file = File::open(&temporary).await.map_err(failed)?;
        if let Err(error) = file.sync_all().await {
            // The data may be lost although the next fsync succeeds.
            *received = None;
            return Err(failed(error));
        }
        self.durable.borrow_mut().remove(&request.reduce);
        self.add_receipt(request.reduce, digest).await.map_err(failed)?;
        self.config.probe.observe(|| Observation::Committing { reduce: request.reduce });
        if self.config.bugs.has(Bug::PublishesByCopy) {
            let bytes = fs::read(&temporary).await.map_err(failed)?;
            fs::write(&path, &bytes).await.map_err(failed)?;
        } else {
            fs::rename(&temporary, &path).await.map_err(failed)?;
        }
        fs::sync_dir(&self.config.output).await.map_err(failed)?;
        self.durable.borrow_mut().insert(request.reduce);
        self.discard_others(request.reduce, request.attempt).await;
        Ok(())
    }

    /// Removes the output of an attempt, which then cannot be committed. A file that cannot be removed stays
    /// until the end of the job.
    async fn discard(&self, reduce: u32, attempt: Attempt, received: &mut Option<Digest>) {
        *received = None;
        if fs::remove_file(self.temporary_path(reduce, attempt)).await.is_ok() {
            reachable!("mapreduce: a store removed what a failed attempt had written");
        }
    }

    async fn discard_others(&self, reduce: u32, winner: Attempt) {
        let is_other = |(of, attempt): &&(u32, Attempt)| *of == reduce && *attempt != winner;
        let others: Vec<_> = self.received.borrow().keys().filter(is_other).copied().collect();
        for (reduce, attempt) in others {
            let received = self.received(reduce, attempt);
            self.discard(reduce, attempt, &mut *received.lock().await).await;
        }
    }

    /// Replaces an output that may not be durable by a durable copy.
    async fn publish_again(&self, reduce: u32) -> io::Result<()> {
        let (path, copy) =
            (self.final_path(reduce), self.config.output.join(format!(".mr-out-{reduce}.copy")));
        let from = File::open(&path).await?;
        let to = File::create(&copy).await?;
        let mut at = 0;
        let mut buffer = vec![0; 1 << 16];
        loop {
            let count = from.read_at(&mut buffer, at).await?;
            if count == 0 {
                break;
            }
            to.write_all_at(&buffer[..count], at).await?;
            at += count as u64;
        }
        to.sync_all().await?;
        fs::rename(&copy, &path).await?;
        fs::sync_dir(&self.config.output).await?;
        self.durable.borrow_mut().insert(reduce);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use stormglass_sim::fs::{Fault, FaultRule};
    use stormglass_sim::{Seed, Sim};

    use super::*;

    /// While a copy of the first piece fails, the second is written: it must not count, or the output would
    /// have a hole.
    #[test]
    fn a_piece_written_while_another_fails_does_not_count() {
        let outcome = Sim::new(Seed(1)).run(|world| async move {
            let node = world.node("store", || async {});
            world.disk(node, |disk| {
                disk.fault(
                    FaultRule::new(Fault::WriteError).when(|path| path.ends_with(".mr-out-0.1.0")).nth(3),
                );
            });
            let stored = world.spawn_on(node, async {
                let (output, probe) = (PathBuf::from("out"), Probe::disabled());
                fs::create_dir_all(&output).await.unwrap();
                let config = Config { inputs: Vec::new(), output, bugs: Bugs::NONE, probe };
                let store = Store::new(7, config);
                let attempt = Attempt { epoch: 1, number: 0 };
                let piece = |offset| {
                    let bytes = Bytes(b"piece".to_vec());
                    store.write(WriteOutput { job: 7, reduce: 0, attempt, offset, bytes })
                };
                piece(0).await.unwrap();
                let (copy, second) = futures::join!(piece(0), piece(5));
                assert!(copy.is_err(), "the planted disk error");
                let third = piece(10).await;
                let whole = CommitOutput { job: 7, reduce: 0, attempt, length: 15 };
                let committed = store.commit(whole).await;
                assert!(second.is_err() && third.is_err() && committed.is_err(), "{second:?} {third:?}");
                for offset in [0, 5, 10] {
                    piece(offset).await.unwrap();
                }
                store.commit(whole).await.unwrap();
                fs::read(store.final_path(0)).await.unwrap()
            });
            stored.await.unwrap()
        });
        assert_eq!(outcome.unwrap(), b"piecepiecepiece");
    }
}
