//! `stormglass record`: runs a story's generated workload against a cluster that is already running.
//!
//! The generator, the adapters' protocol, the history and its checks are those of simulated runs and of
//! `confirm`. There is no world, because there are no servers or faults to direct: each adapter is a process
//! on the host, driven by a thread.
//!
//! `plan` reads the story, `addresses` points its adapters at the cluster, and `phases` directs the recording.
//! `session` performs the operations that `workload` draws, `adapter` runs one adapter, and `journal` writes the file.
//! `ownership` keeps the operations away from data that exists.
//! The verdict is derived from that file alone, by the code of `stormglass check`.

mod adapter;
mod addresses;
mod journal;
mod ownership;
mod phases;
mod plan;
mod session;
mod signals;
mod stderr;
mod workload;

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::Duration;

use clap::Args;
use stormglass_harness::internal::{
    CommandError, CommandResult, duration, duration_or_zero, interrupt, print_note, printable, shell_word,
};

use self::addresses::Address;
use self::journal::Journal;
use self::plan::Plan;
use self::session::Session;

/// The range from which the first key is drawn. It is far above the usual identifiers and timestamps in
/// milliseconds, and its numbers are exact in languages that have only floating point.
const FIRST_KEYS: Range<u64> = 10_000_000_000_000..90_000_000_000_000;

#[derive(Args)]
#[command(
    after_help = "This writes to a real system, under keys that it draws at random, has seen to be empty, and does not \
    delete. It starts no server and injects no fault.\n\nExit codes: 0 the history holds, 1 a violation, 3 undecided, 64 invalid input."
)]
pub(crate) struct Record {
    /// A story file with [check] and an `adapter`
    story: String,
    /// The address that replaces a node's name in the adapters' arguments and environment variables, such as
    /// db1=10.1.0.5 or db1=10.1.0.5:2379. Repeat it for each node
    #[arg(long = "node", value_name = "NAME=ADDRESS", required = true, value_delimiter = ',', value_parser = Address::parse)]
    addresses: Vec<Address>,
    /// The file for the history, which must not exist yet [default: history-FIRST_KEY.jsonl]
    #[arg(long, value_name = "FILE")]
    out: Option<String>,
    #[command(flatten)]
    times: Times,
    /// Print the result as JSON, as `check` does
    #[arg(long)]
    json: bool,
}

#[derive(Args, Clone, Copy)]
struct Times {
    /// Duration of the workload
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30s")]
    time: Duration,
    /// Pause between the workload and the final reads
    #[arg(long, value_name = "DURATION", value_parser = duration_or_zero, default_value = "5s")]
    recovery: Duration,
    /// Time for which a probe or a final read is retried
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "30s")]
    final_timeout: Duration,
}

impl Record {
    pub(crate) fn execute(self) -> CommandResult {
        let refuse = |why: String| CommandError::usage(printable(&why));
        let plan = Plan::read(&self.story, &self.addresses).map_err(refuse)?;
        // There is no option for the seed, since a repeated seed would repeat the keys.
        let seed = RandomState::new().hash_one(());
        let first_key =
            (FIRST_KEYS.start + seed % (FIRST_KEYS.end - FIRST_KEYS.start)).next_multiple_of(1000);
        let path = self.out.unwrap_or_else(|| format!("history-{first_key}.jsonl"));
        signals::listen().map_err(|error| refuse(format!("cannot handle signals: {error}")))?;
        let journal = Journal::create(&path, plan.check, first_key).map_err(refuse)?;
        for note in plan.adapters.iter().map(ToString::to_string).chain(plan.omissions.iter().cloned()) {
            print_note(printable(&note));
        }
        print_note(printable(&format!(
            "recording with keys from {first_key}; to check the history later: stormglass check {}",
            shell_word(&path)
        )));
        Session::new(&plan, journal, first_key, self.times)
            .and_then(|session| phases::run(&session))
            .map_err(refuse)?;
        // The history is complete, so a signal has nothing left to wait for.
        interrupt::stop_listening();
        plan.check.check_recording(&path, self.json)
    }
}
