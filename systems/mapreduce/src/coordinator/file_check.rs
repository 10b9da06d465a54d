//! Checks a job's files before the job counts as done: every output must be what its task has committed, and no input
//! may have changed since the start.

use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::time::{Instant, sleep};

use super::Config;
use crate::bugs::Bug;
use crate::message::{Answer, CheckInputs, CheckOutputs, JobId};
use crate::store::Store;

/// The pause after an error of the store. It is also the shortest pause between checks of the inputs, and the first
/// timeout of a request.
const PAUSE: Duration = Duration::from_secs(1);

/// The pause between two checks of the inputs is at least this many times as long as the last check took.
const PAUSE_PER_LOOK: u32 = 50;

/// The number of inputs in one message.
const INPUTS_PER_REQUEST: usize = 10_000;

/// The reduce tasks whose outputs are lost, or the reason to stop the job.
pub(super) type Checked = Result<Vec<u32>, String>;

/// Where the store of a job is.
pub(super) enum StorePlace {
    Here(Rc<Store>),
    At(String),
}

pub(super) struct FileCheck<'a> {
    pub(super) config: &'a Config,
    pub(super) job: JobId,
    pub(super) store: StorePlace,
}

impl FileCheck<'_> {
    /// Checks outputs and inputs. All tasks must be completed, so that no later read can affect the output.
    pub(super) async fn check_all(&self) -> Checked {
        let request = CheckOutputs { job: self.job, reduces: self.config.job.reduces.max(1) };
        let lost = if self.config.bugs.has(Bug::OutputNotChecked) {
            Vec::new()
        } else {
            self.ask(&request, async |store| store.check_outputs(request).await).await?
        };
        self.check_inputs().await?;
        Ok(lost)
    }

    /// Checks the inputs periodically, and returns only if that fails, so that a long job stops soon after an input has
    /// changed. Never returns if the store runs in another process, which is asked only at the end of the job.
    pub(super) async fn watch_inputs(&self) -> Checked {
        let StorePlace::Here(_) = self.store else { return pending().await };
        let mut took = Duration::ZERO;
        loop {
            sleep(PAUSE.max(took * PAUSE_PER_LOOK)).await;
            let start = Instant::now();
            self.check_inputs().await?;
            took = start.elapsed();
        }
    }

    async fn check_inputs(&self) -> Result<(), String> {
        if self.config.bugs.has(Bug::InputNotChecked) {
            return Ok(());
        }
        for (number, inputs) in self.config.job.inputs.chunks(INPUTS_PER_REQUEST).enumerate() {
            let expected = inputs.iter().map(|input| (input.length, input.version)).collect();
            let request =
                CheckInputs { job: self.job, first: (number * INPUTS_PER_REQUEST) as u32, expected };
            if let Some(change) = self.ask(&request, async |store| store.check_inputs(&request).await).await?
            {
                return Err(change);
            }
        }
        Ok(())
    }

    /// Returns the store's answer. Its errors may be temporary, so it gets as many attempts as a task.
    async fn ask<T, R: Request<Reply = Answer<T>>>(
        &self,
        request: &R,
        directly: impl AsyncFn(&Store) -> Answer<T>,
    ) -> Answer<T> {
        let mut failures = 0;
        loop {
            let answer = match &self.store {
                StorePlace::Here(store) => directly(store).await,
                StorePlace::At(address) => call_until_answered(address, request).await,
            };
            failures += 1;
            if answer.is_ok() || failures >= self.config.policy.max_failures {
                return answer.map_err(|why| format!("the store: {why}"));
            }
            sleep(PAUSE).await;
        }
    }
}

/// Sends a request until it is answered. The timeout grows, because large outputs take long to read.
async fn call_until_answered<R: Request>(address: &str, request: &R) -> R::Reply {
    let start = Instant::now();
    loop {
        if let Ok(reply) = rpc::call(address, request, PAUSE.max(start.elapsed() / 2)).await {
            return reply;
        }
        sleep(PAUSE / 10).await;
    }
}
