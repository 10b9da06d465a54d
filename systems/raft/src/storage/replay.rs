//! Reading the log: the records of a segment, and the state that they lead to.

use stormglass_base::storage::frames;

use super::writer::Record;
use crate::message::{Entry, Index};
use crate::protocol::HardState;

/// The records of a segment, and their length in bytes. What follows is a partial record that was never
/// synced.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) records: Vec<Record<'static>>,
    pub(super) length: u64,
}

/// Decodes a segment.
///
/// # Errors
/// If the segment is damaged; describes the damage.
pub(super) fn decode(bytes: &[u8]) -> Result<Content, String> {
    let frames::Decoded { payloads, length } =
        frames::decode(bytes).map_err(|damaged| damaged.to_string())?;
    let record = |(number, payload)| {
        postcard::from_bytes(payload).map_err(|error| {
            format!("record {number} has a valid checksum but is not a record of this log: {error}")
        })
    };
    let records = payloads.into_iter().enumerate().map(record).collect::<Result<_, String>>()?;
    Ok(Content { records, length: length as u64 })
}

/// The state that results from a sequence of records.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Replay {
    /// The index before the first entry.
    pub(super) base: Index,
    pub(super) entries: Vec<Entry>,
    pub(super) hard: HardState,
}

impl Replay {
    /// Returns the index of the last entry.
    pub(super) fn last(&self) -> Index {
        self.base + self.entries.len() as u64
    }

    /// Applies a record.
    ///
    /// # Errors
    /// If the record cannot follow the previous ones.
    pub(super) fn apply(&mut self, record: Record<'_>) -> Result<(), String> {
        match record {
            Record::Opening { fresh: true, base, hard, .. } => {
                *self = Replay { base, entries: Vec::new(), hard };
            }
            Record::Opening { fresh: false, base, hard, .. } => {
                if base != self.last() {
                    return Err(format!(
                        "it continues after entry {base}, but the previous segment ends at {}",
                        self.last()
                    ));
                }
                self.hard = hard;
            }
            Record::Hard(hard) => self.hard = hard,
            Record::Truncate(from) => {
                // The segments that had entries from there on may have been deleted.
                self.base = self.base.min(from.saturating_sub(1));
                let keep = from.saturating_sub(self.base + 1);
                self.entries.truncate(usize::try_from(keep).unwrap_or(usize::MAX));
            }
            Record::Append(entries) => {
                let next = self.last() + 1;
                if let Some((entry, index)) =
                    entries.iter().zip(next..).find(|(entry, index)| entry.index != *index)
                {
                    return Err(format!("it has entry {} in place of {index}", entry.index));
                }
                self.entries.extend(entries.into_owned());
            }
            Record::Base(base) => *self = Replay { base, entries: Vec::new(), hard: self.hard },
        }
        Ok(())
    }

    /// Removes the entries up to the end of a snapshot. Removes the later ones as well unless the log has the
    /// snapshot's last entry (Figure 13, 6 and 7).
    ///
    /// # Errors
    /// If entries between the snapshot and the log are missing.
    pub(super) fn after_snapshot(&mut self, index: Index, term: u64) -> Result<(), String> {
        if index < self.base {
            let base = self.base;
            return Err(format!(
                "the latest snapshot ends at entry {index}, and the log begins after entry {base}: the entries between them are \
                 lost"
            ));
        }
        let dropped = usize::try_from(index - self.base).unwrap_or(usize::MAX);
        let follows = dropped == 0 || self.entries.get(dropped - 1).is_some_and(|entry| entry.term == term);
        if follows {
            self.entries.drain(..dropped);
        } else {
            self.entries.clear();
        }
        self.base = index;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::message::Payload;
    use crate::storage::writer::{MAX_RECORD, appends, encode};

    fn entry(index: Index, term: u64, command: Vec<u8>) -> Entry {
        Entry { index, term, payload: Payload::Command(Bytes::from(command)) }
    }

    fn record() -> impl Strategy<Value = Record<'static>> {
        let entries = prop::collection::vec(
            (any::<u64>(), any::<u64>(), prop::collection::vec(any::<u8>(), 0..40)),
            0..3,
        );
        prop_oneof![
            entries.prop_map(|entries| {
                Record::Append(
                    entries.into_iter().map(|(index, term, command)| entry(index, term, command)).collect(),
                )
            }),
            any::<u64>().prop_map(Record::Truncate),
            any::<u64>().prop_map(Record::Base),
            (any::<u64>(), any::<Option<u64>>())
                .prop_map(|(term, voted_for)| Record::Hard(HardState { term, voted_for })),
        ]
    }

    /// Returns a segment whose records were written and synced in groups.
    fn segment(groups: &[Vec<Record<'static>>]) -> (Vec<u8>, Vec<Record<'static>>) {
        let mut bytes = Vec::new();
        for group in groups {
            let (at, mut more) = (bytes.len() as u64, Vec::new());
            encode(&mut more, group, at, at).unwrap();
            bytes.extend(more);
        }
        (bytes, groups.concat())
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]

        /// Wherever a segment is truncated, the complete records before that point are found.
        #[test]
        fn truncated_segment_yields_a_prefix(groups in prop::collection::vec(prop::collection::vec(record(), 0..3), 0..4)) {
            let (bytes, records) = segment(&groups);
            for cut in 0..=bytes.len() {
                let found = decode(&bytes[..cut]).unwrap();
                prop_assert!(records.starts_with(&found.records), "cut at {}", cut);
                prop_assert!(found.length <= cut as u64);
                let next = decode(&bytes[..(cut + 1).min(bytes.len())]).unwrap();
                prop_assert!(next.records.len() <= found.records.len() + 1);
                prop_assert_eq!(decode(&bytes[..found.length as usize]).unwrap(), found);
            }
            prop_assert_eq!(decode(&bytes).unwrap().records, records);
        }

        /// Whichever bit is flipped, no wrong record is found, and no record is lost silently that a later
        /// group shows as synced.
        #[test]
        fn flipped_bit_yields_no_wrong_record(groups in prop::collection::vec(prop::collection::vec(record(), 1..3), 1..3)) {
            let (bytes, records) = segment(&groups);
            let promised = records.len() - groups.last().map_or(0, Vec::len);
            for bit in 0..bytes.len() * 8 {
                let mut damaged = bytes.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                if let Ok(found) = decode(&damaged) {
                    prop_assert!(records.starts_with(&found.records), "bit {} invented a record", bit);
                    prop_assert!(found.records.len() >= promised, "bit {} lost synced records silently", bit);
                }
            }
        }
    }

    #[test]
    fn truncation_may_reach_below_the_compacted_log() {
        let mut replay = Replay::default();
        let opening = Record::Opening { fresh: true, previous: 0, base: 10, hard: HardState::default() };
        for record in [opening, Record::Truncate(8), Record::Append(vec![entry(8, 2, vec![])].into())] {
            replay.apply(record).unwrap();
        }
        assert_eq!((replay.base, replay.last()), (7, 8));
        assert!(
            replay.apply(Record::Append(vec![entry(11, 2, vec![])].into())).unwrap_err().contains("entry 11")
        );
    }

    #[test]
    fn snapshot_keeps_only_following_entries() {
        let log = || Replay {
            base: 2,
            entries: (3..=5).map(|index| entry(index, 1, vec![])).collect(),
            ..Replay::default()
        };
        for (snapshot, left) in [((2, 1), 3), ((4, 1), 1), ((4, 2), 0), ((5, 1), 0), ((9, 1), 0)] {
            let mut replay = log();
            replay.after_snapshot(snapshot.0, snapshot.1).unwrap();
            assert_eq!((replay.base, replay.entries.len()), (snapshot.0, left), "{snapshot:?}");
        }
        assert!(log().after_snapshot(1, 1).unwrap_err().contains("the log begins after entry 2"));
    }

    #[test]
    fn long_logs_are_split_into_records() {
        let entries: Vec<Entry> = (1..=5).map(|index| entry(index, 1, vec![0; MAX_RECORD / 2])).collect();
        let sizes: Vec<usize> = appends(&entries)
            .map(|record| if let Record::Append(entries) = record { entries.len() } else { 0 })
            .collect();
        assert_eq!(sizes, [2, 2, 1]);
        assert_eq!(appends(&[entry(1, 1, vec![0; 2 * MAX_RECORD])]).count(), 1);
    }
}
