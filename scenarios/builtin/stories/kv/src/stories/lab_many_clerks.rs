//! 6.5840 lab 2, 2025: `TestMemPutManyClientsReliable`. Twenty thousand clerks put a thousand bytes each, one
//! after the other. The lab limits the heap to 200 bytes per clerk. Here the limit is for the encoded state.

use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kv::bugs::Bug;
use stormglass_kv::message::{Command, Put, Rejection, Reply, Transmission};
use stormglass_kv::protocol::Store;

const CLERKS: u64 = 20_000;

/// The number of clerks whose last message is remembered, as in the other stories.
const REMEMBERED: usize = 4096;

/// The maximum mean size of the state per clerk.
const BYTES_PER_CLERK: u64 = 20;

pub(super) fn story() -> Story {
    Story::new(
        "kv/lab_many_clerks",
        "The server's state does not grow with the number of clerks that it has served",
        run,
    )
}

/// Runs only the store, since the claim is about its state.
async fn run(stage: Stage) {
    let mut store = Store::new(REMEMBERED, kit::planted_bugs::<Bug>(&stage));
    let value = "v".repeat(1000);
    let mut put = |clerk: u64, number, version| {
        let by = Transmission { clerk, number, resend: false };
        store.step(&Command::Put(Put { key: "k".into(), value: value.clone(), version, by })).reply
    };
    for clerk in 0..CLERKS {
        let early = put(clerk, 1, CLERKS + 1);
        let expected = if clerk == 0 { Rejection::NoKey } else { Rejection::Version };
        stage.claim(early == Some(Reply::Put(Err(expected))), "a put at a wrong version is refused", || {
            format!("the reply to clerk {clerk} was {early:?}")
        });
        let right = put(clerk, 2, clerk);
        stage.claim(right == Some(Reply::Put(Ok(()))), "a put at the right version is installed", || {
            format!("the reply to clerk {clerk} was {right:?}")
        });
        // Of the clerks that are remembered, any may have a copy in the network.
        let earlier = clerk.saturating_sub(REMEMBERED as u64 / 2);
        let copy = put(earlier, 2, clerk + 1);
        stage.claim(copy.is_none(), "a copy of an earlier put is not answered", || {
            format!("the reply to a copy of clerk {earlier} was {copy:?}")
        });
    }
    let records =
        store.snapshot().map(|record| serde_json::to_vec(&record).map_or(0, |bytes| bytes.len() as u64));
    let bytes: u64 = records.sum();
    stage.claim(bytes <= CLERKS * BYTES_PER_CLERK, "the state per clerk is small", || {
        format!("the state has {bytes} bytes after {CLERKS} clerks, more than {BYTES_PER_CLERK} per clerk")
    });
}
