//! What the clients of the stories do.

use std::time::Duration;

use stormglass_gfs::client::{Client, Error};
use stormglass_gfs::message::Opened;
use stormglass_kit::ClientHandle;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::Answered;

/// The paths of all files.
pub(super) const PATHS: [&str; 4] = ["/logs/a", "", "/ü b", "/copy"];

/// The longest payload.
const LONGEST: u64 = 240;

/// A client, which has one operation at a time.
pub(super) struct Worker {
    handle: ClientHandle,
    client: Client,
    answered: Answered,
}

impl Worker {
    pub(super) fn new(handle: ClientHandle, client: Client, answered: Answered) -> Worker {
        Worker { handle, client, answered }
    }

    /// Opens a file, and creates it if it does not exist. Returns `None` if the time limit has ended.
    pub(super) async fn open(&mut self, path: &str) -> Option<Opened> {
        let description = format!("open of {path:?}");
        let client = &mut self.client;
        let open = async {
            loop {
                if let Some(file) = client.open(path).await.ok()? {
                    return Some(file);
                }
                client.create(path).await.ok()?;
            }
        };
        self.handle.perform(description, open).await
    }

    /// Appends a record, whose length varies. Returns its offset and its payload.
    pub(super) async fn append_record(&mut self, file: &Opened) -> Option<(u64, Vec<u8>)> {
        let mut payload = format!("{}.{}", self.handle.name(), self.handle.next_number()).into_bytes();
        if below(3) == 0 {
            payload.resize(below(LONGEST) as usize, b'x');
        }
        let appended = self.client.append(file, &payload);
        let offset = self.handle.perform(format!("append of {payload:?}"), appended).await.ok()?;
        self.answered.borrow_mut().insert((file.file, payload.clone()));
        Some((offset, payload))
    }

    /// Appends records to some files, and reads them now and then.
    pub(super) async fn append(mut self, files: u64, count: u64, pause: Duration) {
        for _ in self.handle.clone().steps(0..count) {
            sleep(Duration::from_millis(below(pause.as_millis() as u64))).await;
            let Some(file) = self.open(PATHS[below(files) as usize]).await else { continue };
            if below(5) == 0 {
                _ = self.handle.perform("records", self.client.records(&file)).await;
            } else {
                self.append_record(&file).await;
            }
        }
    }

    /// Appends records to the first file, and reads each at its offset. Nothing may fail meanwhile.
    pub(super) async fn append_and_find(mut self, count: u64) {
        for _ in self.handle.clone().steps(0..count) {
            sleep(Duration::from_millis(below(50))).await;
            let Some(file) = self.open(PATHS[0]).await else { continue };
            let Some((offset, payload)) = self.append_record(&file).await else { continue };
            let found = self.handle.perform("record", self.client.record(&file, offset)).await;
            // Without an answer there is nothing to compare.
            let is_right = found
                .as_ref()
                .map_or(true, |found| found.as_ref().is_some_and(|record| record.payload == payload[..]));
            self.handle.stage().claim(
                is_right,
                "a client finds its record at the offset that it was told",
                || format!("it found {found:?} at {offset}, instead of {payload:?}"),
            );
        }
    }

    /// Writes up to this many bytes to the beginning of a file, where others may write at the same time.
    pub(super) async fn write(&mut self, file: &Opened, most: u64) {
        let data = vec![b'w'; 1 + below(most) as usize].into();
        _ = self.handle.perform("write", self.client.write(file, below(100), &data)).await;
    }

    /// Writes to the same chunk again and again.
    pub(super) async fn rewrite(mut self, count: u64) {
        for _ in self.handle.clone().steps(0..count) {
            sleep(Duration::from_millis(below(50))).await;
            let Some(file) = self.open(PATHS[2]).await else { continue };
            self.write(&file, 100).await;
        }
    }

    /// Creates, opens, copies and deletes files.
    pub(super) async fn change_names(mut self, count: u64) {
        for _ in self.handle.clone().steps(0..count) {
            sleep(Duration::from_millis(below(50))).await;
            let path = PATHS[below(PATHS.len() as u64) as usize];
            let client = &mut self.client;
            let operation = async {
                match below(5) {
                    0 => _ = client.create(path).await?,
                    1 => _ = client.delete(path).await?,
                    _ => _ = client.open(path).await?,
                }
                Ok::<(), Error>(())
            };
            _ = self.handle.perform(format!("operation on {path:?}"), operation).await;
        }
    }

    /// Takes a snapshot of the first file again and again, after deleting the last one.
    pub(super) async fn take_snapshots(mut self, count: u64) {
        let copy = PATHS[PATHS.len() - 1];
        for _ in self.handle.clone().steps(0..count) {
            sleep(Duration::from_millis(below(300))).await;
            let Some(file) = self.open(PATHS[0]).await else { continue };
            let answered = self.answered.clone();
            let mut before = answered.borrow().clone();
            before.retain(|(number, _)| *number == file.file);
            let client = &mut self.client;
            let snapshot = async {
                client.delete(copy).await?;
                if client.snapshot(&file, copy).await? { client.open(copy).await } else { Ok(None) }
            };
            if let Ok(Some(copy)) = self.handle.perform("snapshot", snapshot).await {
                let copied = before.into_iter().map(|(_, payload)| (copy.file, payload));
                answered.borrow_mut().extend(copied);
            }
        }
    }
}
