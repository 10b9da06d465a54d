//! One workload for all stores: threads commit durable transactions, while one reads snapshots and one tidies up.

pub mod canopydb;
pub mod fjall;
pub mod jammdb;
pub mod model;
pub mod okaywal;
pub mod persy;
pub mod raft_log;
pub mod redb;
pub mod surrealkv;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use stormglass::{Stage, Weather};

use self::model::{Change, Rows};
use crate::{Result, below, millis};

/// The folder of the store.
pub const FOLDER: &str = "/store";
const WRITERS: u8 = 3;

pub trait Store: Sized + Sync + 'static {
    /// Opens or creates the store. The bits of `variant` choose its options; they are the same throughout a run.
    fn open(variant: u64) -> Result<Self>;
    /// Applies the changes atomically and durably. Returns false after a conflict.
    fn commit(&self, changes: &[Change]) -> Result<bool>;
    /// Reads one snapshot.
    fn read(&self) -> Result<Rows>;
    /// Compacts, or writes a checkpoint.
    fn tidy(&self) -> Result {
        Ok(())
    }
    fn close(self) -> Result {
        Ok(())
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Faults {
    /// Only preemption.
    None,
    /// Only preemption, with hardly any pauses and a fast disk, so that the threads meet more often.
    Contention,
    Crashes,
    /// Also crashes, and crash points.
    PowerLosses,
    /// Reads, writes and syncs fail. The store is opened again after each error.
    DiskErrors,
}

/// What the test knows, across the starts of the process. It has no locks, since a thread may die while it holds one.
#[derive(Default)]
struct Ledger {
    acknowledged: [AtomicU64; WRITERS as usize],
    is_created: AtomicBool,
    is_calm: AtomicBool,
    is_done: AtomicBool,
}

/// Claims that every snapshot has whole transactions only, among them all that were acknowledged, and that the store works
/// again after the faults. They begin once the store exists and its folders are synced.
pub async fn keeps_commits<S: Store>(stage: Stage, faults: Faults) {
    let variant = stage.world().stream("options").below(1 << 16);
    let ledger = Arc::new(Ledger::default());
    let own = ledger.clone();
    let pause = if faults == Faults::Contention { Duration::from_micros(20) } else { millis(10) };
    let node = stage.world().process("store", move || {
        while !own.is_done.load(SeqCst) {
            let is_calm = own.is_calm.load(SeqCst);
            match own.session::<S>(variant, pause) {
                Ok(()) => own.is_done.store(is_calm, SeqCst),
                Err(error) if faults == Faults::DiskErrors && !is_calm => eprintln!("{error}"),
                Err(error) => panic!("an error on a sound disk: {error}"),
            }
            std::thread::sleep(pause);
        }
    });
    let (timeout, witness) = (Duration::from_secs(60), || "it waits".to_owned());
    stage.converges(timeout, "the store is created", || ledger.is_created.load(SeqCst), witness).await;
    let weather = Weather::lasting(millis(200), millis(800)).every_kind();
    let weather = match faults {
        Faults::None => weather,
        Faults::Contention => {
            stage.world().disk(node, |disk| disk.configure(|disk| disk.sync = disk.write));
            Weather::lasting(millis(1), millis(10))
        }
        Faults::Crashes => weather.crashes(),
        Faults::PowerLosses => weather.crashes().power_losses().crash_points(),
        Faults::DiskErrors => weather.disks(),
    };
    stage.storm(weather, &[node], &[]).await;
    ledger.is_calm.store(true, SeqCst);
    stage.converges(timeout, "the store works again", || ledger.is_done.load(SeqCst), witness).await;
}

impl Ledger {
    fn session<S: Store>(&self, variant: u64, pause: Duration) -> Result {
        if !self.is_created.load(SeqCst) {
            std::fs::create_dir_all(FOLDER)?;
            S::open(variant)?.close()?;
            sync_folders(Path::new(FOLDER))?;
            std::fs::File::open("/")?.sync_all()?;
            self.is_created.store(true, SeqCst);
        }
        let store = S::open(variant).map_err(|error| format!("open: {error}"))?;
        let counts = self.verify(&store)?;
        let steps = if self.is_calm.load(SeqCst) { 2 } else { 1 + below(16) };
        let has_failed = AtomicBool::new(false);
        let work = |role: u8| -> Result {
            let mut count = counts.get(usize::from(role)).copied().unwrap_or(0);
            for _ in (0..steps).take_while(|_| !has_failed.load(SeqCst)) {
                std::thread::sleep(pause * (below(3) * below(3)) as u32);
                if role < WRITERS {
                    if store.commit(&model::transaction(role, count + 1))? {
                        count += 1;
                        self.acknowledged[usize::from(role)].store(count, SeqCst);
                    }
                } else if role == WRITERS {
                    self.verify(&store)?;
                } else if below(4) == 0 {
                    store.tidy()?;
                }
            }
            Ok(())
        };
        let work = |role| work(role).inspect_err(|_| has_failed.store(true, SeqCst));
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..WRITERS + 2).map(|role| scope.spawn(move || work(role))).collect();
            let ends: Vec<_> = threads.into_iter().map(|thread| thread.join()).collect();
            ends.into_iter().try_for_each(|end| end.unwrap_or_else(|panic| repeat_panic(&*panic)))
        })?;
        self.verify(&store)?;
        store.close()
    }

    /// Checks a snapshot, and returns how many transactions of each writer it has.
    fn verify(&self, store: &impl Store) -> Result<Vec<u64>> {
        let acknowledged = self.acknowledged.each_ref().map(|count| count.load(SeqCst));
        let rows = store.read().map_err(|error| format!("read: {error}"))?;
        let check = |(writer, least)| {
            let count = model::check(&rows, writer);
            assert!(
                count >= least,
                "an acknowledged commit is missing: writer {writer} has {count} of {least}"
            );
            count
        };
        Ok((0..WRITERS).zip(acknowledged).map(check).collect())
    }
}

/// Re-raises the panic of a joined thread. Stormglass reports only panics of a process's main thread.
fn repeat_panic(payload: &(dyn std::any::Any + Send)) -> ! {
    let message = payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref().copied());
    panic!("{}", message.unwrap_or("a thread has panicked"))
}

/// Syncs a folder and those in it.
pub fn sync_folders(folder: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            sync_folders(&path)?;
        }
    }
    std::fs::File::open(folder)?.sync_all()
}

/// Returns one bit of a variant.
fn has(variant: u64, bit: u32) -> bool {
    variant >> bit & 1 == 1
}
