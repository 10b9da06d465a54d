//! The faults found in okaywal 0.3.1.

use hunt::stores::okaywal::Okaywal;
use hunt::stores::{Faults, keeps_commits};
use stormglass::Stage;
use stormglass::sim::fs::Fault;

use crate::one_fault::{Strike, one_fault};

/// A failed sync leaves the flag `is_syncing` set, so the next commit waits indefinitely.
#[stormglass::story(from = 0, seeds = 500)]
#[should_panic(expected = "commits return")]
async fn blocks_after_a_failed_sync(stage: Stage) {
    one_fault::<Okaywal>(stage, 0, Strike::InCommit(Fault::SyncError)).await;
}

/// A reused segment is not cleared, and recovery takes old bytes behind its last entry for marks of the end of an entry. New entries
/// are written behind these bytes. The reader of a checkpoint skips fewer, stops there, and misses them. It takes no fault at all.
#[stormglass::story(from = 46, seeds = 500)]
#[should_panic(expected = "PANIC on store")]
async fn loses_entries_in_a_reused_segment(stage: Stage) {
    keeps_commits::<Okaywal>(stage, Faults::None).await;
}

mod by_hand {
    use std::io;
    use std::sync::mpsc::{Sender, channel};

    use okaywal::{Entry, EntryId, LogManager, SegmentReader, WriteAheadLog};

    /// Reports the number of entries in each checkpoint.
    #[derive(Debug)]
    struct Counter(Sender<usize>);

    impl LogManager for Counter {
        fn recover(&mut self, entry: &mut Entry<'_>) -> io::Result<()> {
            entry.read_all_chunks().map(drop)
        }

        fn checkpoint_to(
            &mut self,
            _: EntryId,
            entries: &mut SegmentReader,
            _: &WriteAheadLog,
        ) -> io::Result<()> {
            let mut count = 0;
            while let Some(mut entry) = entries.read_entry()? {
                count += usize::from(entry.read_all_chunks()?.is_some());
            }
            self.0.send(count).map_err(io::Error::other)
        }
    }

    /// Returns how many of two entries the checkpoint of a segment has, if the segment held `old` bytes before.
    fn checkpointed(old: u8) -> hunt::Result<usize> {
        let (folder, (sender, counts)) = (crate::scratch("okaywal"), channel());
        let session = |bytes: &[u8], ends_segment: bool| -> hunt::Result<usize> {
            let log = WriteAheadLog::recover(&folder, Counter(sender.clone()))?;
            let mut entry = log.begin_entry()?;
            entry.write_chunk(bytes)?;
            entry.commit()?;
            let mut count = 0;
            if ends_segment {
                log.checkpoint_active()?;
                count = counts.recv()?;
            }
            log.shutdown()?;
            Ok(count)
        };
        session(&[old; 100], true)?;
        session(b"the segment after this one is the first again", true)?;
        session(b"one", false)?;
        session(b"two", true)
    }

    #[test]
    fn old_bytes_hide_an_entry_from_the_checkpoint() -> hunt::Result {
        assert_eq!(checkpointed(0)?, 2);
        assert_eq!(checkpointed(3)?, 1, "the fault is gone");
        Ok(())
    }
}
