//! A story in which one thread commits, one fault strikes, and the store is opened again.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use hunt::stores::{FOLDER, Store, model, sync_folders};
use hunt::{Result, millis};
use stormglass::Stage;
use stormglass::sim::fs::{Disk, Fault, FaultRule, FileSystem};
use stormglass::sim::time::sleep;

const COMMITS: u64 = 24;

#[derive(Clone, Copy)]
pub enum Strike {
    Crash,
    PowerLoss,
    /// One disk operation fails during a commit. The writer then retries the commit.
    InCommit(Fault),
    /// The process crashes after one of its first commits, and one disk operation fails during the recovery.
    InRecovery(Fault),
}

#[derive(Default)]
struct Ledger {
    acknowledged: AtomicU64,
    /// The number of starts that have opened the store.
    opened: AtomicU64,
    ended: AtomicU64,
    /// 0 in the start that writes, 1 in one that may fail, 2 in the one that checks.
    phase: AtomicU64,
}

pub async fn one_fault<S: Store>(stage: Stage, variant: u64, strike: Strike) {
    one_fault_on::<S>(FileSystem::Ext4, stage, variant, strike).await;
}

pub async fn one_fault_on<S: Store>(model: FileSystem, stage: Stage, variant: u64, strike: Strike) {
    stage.world().set_file_system(model);
    let (world, ledger) = (stage.world(), Arc::new(Ledger::default()));
    let own = ledger.clone();
    let node = world.process("store", move || {
        // Nothing is closed: the next start follows a crash.
        match own.phase.load(SeqCst) {
            0 => std::mem::forget(own.write::<S>(variant).expect("the store is created")),
            1 => std::mem::forget(S::open(variant)),
            _ => own.check::<S>(variant),
        }
        own.ended.fetch_add(1, SeqCst);
        std::thread::sleep(Duration::from_secs(3600));
    });
    let reaches = async |count: &AtomicU64, claim| {
        stage
            .converges(Duration::from_secs(60), claim, || count.load(SeqCst) > 0, || "it waits".into())
            .await;
    };
    let restart = |phase| {
        world.crash(node);
        ledger.phase.store(phase, SeqCst);
        ledger.ended.store(0, SeqCst);
        world.restart(node);
    };
    let once = |fault, operations| FaultRule::new(fault).nth(1 + world.stream("fault").below(operations));
    reaches(&ledger.opened, "the store is created").await;
    match strike {
        Strike::Crash | Strike::PowerLoss => {
            sleep(START + Duration::from_micros(world.stream("fault").below(100_000))).await;
            if matches!(strike, Strike::PowerLoss) {
                world.power_off(node);
            }
        }
        Strike::InCommit(fault) => {
            world.disk(node, |disk| disk.fault(once(fault, COMMITS)));
            reaches(&ledger.ended, "commits return").await;
        }
        Strike::InRecovery(fault) => {
            sleep(millis(world.stream("fault").below(20))).await;
            restart(1);
            world.disk(node, |disk| disk.fault(once(fault, 16)));
            reaches(&ledger.ended, "opening returns").await;
        }
    }
    world.disk(node, Disk::clear_faults);
    restart(2);
    reaches(&ledger.ended, "the store is checked").await;
}

/// The time between opening and the first commit, in which the story notices that the store exists.
const START: Duration = Duration::from_millis(10);

impl Ledger {
    fn write<S: Store>(&self, variant: u64) -> Result<S> {
        std::fs::create_dir_all(FOLDER)?;
        let store = S::open(variant)?;
        sync_folders(Path::new(FOLDER))?;
        std::fs::File::open("/")?.sync_all()?;
        self.opened.fetch_add(1, SeqCst);
        std::thread::sleep(START);
        for attempt in 1..=COMMITS {
            let number = self.acknowledged.load(SeqCst) + 1;
            if store.commit(&model::transaction(0, number)).unwrap_or(false) {
                self.acknowledged.store(number, SeqCst);
            }
            if attempt % 10 == 0 {
                _ = store.tidy();
            }
            std::thread::sleep(millis(2));
        }
        Ok(store)
    }

    fn check<S: Store>(&self, variant: u64) {
        let store = S::open(variant).unwrap_or_else(|error| panic!("the store does not open: {error}"));
        let count = model::check(&store.read().expect("the store is readable"), 0);
        assert!(count >= self.acknowledged.load(SeqCst), "an acknowledged commit is missing");
    }
}
