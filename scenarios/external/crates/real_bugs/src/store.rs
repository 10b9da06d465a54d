//! The story of an embedded store: numbered commits under faults of the disk, crashes and power losses.

use std::error::Error;
use std::process::ExitCode;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::{STORY, Stage, Story, Weather, millis};

pub type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// What the test knows, across the starts of the process.
#[derive(Default)]
pub struct Ledger {
    commits: AtomicUsize,
    opened: AtomicBool,
    is_calm: AtomicBool,
    verified_in_calm: AtomicBool,
    last_error: Mutex<String>,
}

impl Ledger {
    /// Checks with `has` that all acknowledged commits are there.
    pub fn verify(&self, mut has: impl FnMut(usize) -> Result<bool>) -> Result {
        let is_calm = self.is_calm.load(SeqCst);
        self.opened.store(true, SeqCst);
        for number in 0..self.commits.load(SeqCst) {
            assert!(has(number)?, "commit {number} was acknowledged and is lost");
        }
        self.verified_in_calm.store(is_calm, SeqCst);
        Ok(())
    }

    /// Calls `commit` with the next number until the storm is over. It returns whether the commit was acknowledged.
    pub fn write(&self, mut commit: impl FnMut(usize) -> Result<bool>) -> Result {
        while !self.is_calm.load(SeqCst) {
            let is_acknowledged = commit(self.commits.load(SeqCst))?;
            self.commits.fetch_add(is_acknowledged.into(), SeqCst);
            std::thread::sleep(millis(crate::below(20)));
        }
        Ok(())
    }
}

/// Runs the command line of a store. `session` opens it, verifies and writes; it is called again when it returns.
pub fn main(faults: fn(Weather) -> Weather, session: fn(&Ledger) -> Result) -> ExitCode {
    let story = move |stage: Stage| async move {
        let ledger = Arc::new(Ledger::default());
        let own = ledger.clone();
        let node = stage.world().process("store", move || {
            while !own.verified_in_calm.load(SeqCst) {
                if let Err(error) = session(&own) {
                    *own.last_error.lock().unwrap() = error.to_string();
                    std::thread::sleep(millis(100));
                }
            }
        });
        let (timeout, error) = (Duration::from_secs(20), || ledger.last_error.lock().unwrap().clone());
        stage.converges(timeout, "the store is created", || ledger.opened.load(SeqCst), error).await;
        stage.storm(faults(Weather::lasting(millis(100), millis(1000))), &[node], &[]).await;
        ledger.is_calm.store(true, SeqCst);
        stage
            .converges(timeout, "the store opens again", || ledger.verified_in_calm.load(SeqCst), error)
            .await;
    };
    crate::main(Story::new(STORY, "Acknowledged commits survive", story), None)
}
