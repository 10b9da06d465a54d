//! Group commit for a server whose handlers share one state: records that are added during a sync share the next.
//!
//! The records of one call belong together: after a crash the log has all of them or none.
//!
//! A handler changes the state and adds the records that say so without waiting in between. So whenever the log is
//! compacted, the state has all that the waiting records say, and they need not be written.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stormglass_sim::sync::{mpsc, oneshot};

use crate::storage::log::{Log, LogError, Place};

/// A state that a restarted server reads from its log.
pub trait Logged {
    /// A change of the state.
    type Record: Serialize + DeserializeOwned;

    /// Repeats a change.
    fn replay(&mut self, record: Self::Record);

    /// Returns the shortest log that leads to this state.
    fn snapshot(&self) -> Vec<Self::Record>;
}

/// The end at which handlers add records. Clones share it.
pub struct Journal<R>(mpsc::UnboundedSender<Entry<R>>);

/// Records, and the handler that waits until they are durable.
struct Entry<R> {
    records: Vec<R>,
    durable: Option<oneshot::Sender<()>>,
    /// Whether they must survive a power loss, and not only a crash of the process.
    is_forced: bool,
}

/// The task that writes the records.
pub struct Writer<S: Logged> {
    state: Rc<RefCell<S>>,
    log: Log<S::Record>,
    entries: mpsc::UnboundedReceiver<Entry<S::Record>>,
}

/// Reads the existing log into `state`, and opens a new one that certainly holds the same.
pub async fn open<S: Logged>(
    place: Place,
    state: &Rc<RefCell<S>>,
) -> Result<(Journal<S::Record>, Writer<S>), LogError> {
    if let Some((records, _)) = place.read().await? {
        records.into_iter().for_each(|record| state.borrow_mut().replay(record));
    }
    let records = state.borrow().snapshot();
    let (journal, entries) = mpsc::unbounded_channel();
    Ok((Journal(journal), Writer { state: state.clone(), log: place.write(records).await?, entries }))
}

impl<R> Journal<R> {
    /// Adds records that no reply depends on. They become durable with the next ones that are forced.
    pub fn append(&self, records: Vec<R>) {
        if !records.is_empty() {
            // Fails if the writer has ended, and with it the server.
            _ = self.0.send(Entry { records, durable: None, is_forced: false });
        }
    }

    /// Adds records at once. The returned future waits until these and all earlier ones are durable; its result is
    /// `None` if the server has ended.
    pub fn force(&self, records: Vec<R>) -> impl Future<Output = Option<()>> + use<R> {
        self.add(records, true)
    }

    /// Adds records at once. The returned future waits until a crash of the process cannot lose these and all earlier ones; a
    /// power loss can.
    pub fn write(&self, records: Vec<R>) -> impl Future<Output = Option<()>> + use<R> {
        self.add(records, false)
    }

    fn add(&self, records: Vec<R>, is_forced: bool) -> impl Future<Output = Option<()>> + use<R> {
        let (durable, waits) = oneshot::channel();
        _ = self.0.send(Entry { records, durable: Some(durable), is_forced });
        async move { waits.await.ok() }
    }

    /// Returns whether the server has ended.
    pub fn has_ended(&self) -> bool {
        self.0.is_closed()
    }
}

impl<R> Clone for Journal<R> {
    fn clone(&self) -> Self {
        Journal(self.0.clone())
    }
}

impl<S: Logged> Writer<S> {
    /// Writes records until the log fails. Then the server must end without another reply: only a new process can
    /// find out what is on the disk.
    pub async fn run(mut self) -> Result<Infallible, LogError> {
        loop {
            let mut entries = Vec::new();
            if self.entries.recv_many(&mut entries, usize::MAX).await == 0 {
                std::future::pending().await
            }
            let is_forced = entries.iter().any(|entry| entry.is_forced);
            let (groups, waiting): (Vec<_>, Vec<_>) =
                entries.into_iter().map(|entry| (entry.records, entry.durable)).unzip();
            if self.log.is_long() {
                let snapshot = self.state.borrow().snapshot();
                self.log.compact(snapshot).await?;
            } else {
                self.log.append_groups(&groups).await?;
                if is_forced {
                    self.log.sync().await?;
                }
            }
            for durable in waiting.into_iter().flatten() {
                // Fails if the handler no longer waits.
                _ = durable.send(());
            }
        }
    }
}
