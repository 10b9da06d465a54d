//! The format of the log file.

use super::Record;

pub use stormglass_base::storage::records::{WalError, encode};

/// The valid part of a file. A tail that a power loss cut short is left out; no reply depended on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// The records, in the order in which they were written.
    pub records: Vec<Record>,
    /// Their length in bytes.
    pub length: u64,
}

/// Decodes the content of a file.
pub fn decode(bytes: &[u8]) -> Result<Content, WalError> {
    stormglass_base::storage::records::decode(bytes).map(|(records, length)| Content { records, length })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::message::Transmission;
    use stormglass_base::storage::frames;

    fn record() -> impl Strategy<Value = Record> {
        let by = (any::<u64>(), any::<u64>(), any::<bool>());
        let by = by.prop_map(|(clerk, number, resend)| Transmission { clerk, number, resend });
        prop_oneof![
            (".{0,8}", ".{0,40}", any::<u64>(), prop::option::of(by.clone()))
                .prop_map(|(key, value, version, by)| Record::Installed { key, value, version, by }),
            by.prop_map(Record::Heard),
        ]
    }

    /// Returns a log that was written in synced groups, and its records.
    fn log(groups: &[Vec<Record>]) -> (Vec<u8>, Vec<Record>) {
        let mut bytes = Vec::new();
        for group in groups {
            let at = bytes.len() as u64;
            bytes.extend(encode(group.clone(), at, at).unwrap());
        }
        (bytes, groups.concat())
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]

        #[test]
        fn a_log_decodes_to_its_records(groups in prop::collection::vec(prop::collection::vec(record(), 0..4), 0..5)) {
            let (bytes, records) = log(&groups);
            prop_assert_eq!(decode(&bytes).unwrap().records, records);
        }

        /// A log cut at any byte decodes to the records that are complete.
        #[test]
        fn a_truncated_log_is_a_prefix(groups in prop::collection::vec(prop::collection::vec(record(), 0..3), 0..4)) {
            let (bytes, records) = log(&groups);
            let ends: Vec<usize> =
                (0..=records.len()).map(|n| encode(records[..n].to_vec(), 0, 0).unwrap().len()).collect();
            for cut in 0..=bytes.len() {
                let found = decode(&bytes[..cut]).unwrap().records;
                let whole = ends.iter().filter(|&&end| end <= cut).count() - 1;
                prop_assert_eq!(&found[..], &records[..whole], "cut at {}", cut);
            }
        }

        /// A log with any one bit flipped never decodes to other records, and never loses synced ones without
        /// an error, if a later group was written after the sync.
        #[test]
        fn a_flipped_bit_is_noticed(groups in prop::collection::vec(prop::collection::vec(record(), 1..3), 1..3)) {
            let (bytes, records) = log(&groups);
            let promised = records.len() - groups.last().map_or(0, Vec::len);
            for bit in 0..bytes.len() * 8 {
                let mut damaged = bytes.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                match decode(&damaged) {
                    Err(error) => prop_assert!(matches!(error, WalError::Damaged(_)), "{}", error),
                    Ok(Content { records: found, .. }) => {
                        prop_assert!(records.starts_with(&found), "bit {} decoded to {:?}", bit, found);
                        prop_assert!(found.len() >= promised, "bit {} lost synced records silently", bit);
                    }
                }
            }
        }

        #[test]
        fn garbage_after_the_end_is_a_torn_tail(groups in prop::collection::vec(prop::collection::vec(record(), 0..3), 0..3), garbage in prop::collection::vec(any::<u8>(), 0..64)) {
            let (mut bytes, records) = log(&groups);
            bytes.extend(garbage);
            prop_assert_eq!(decode(&bytes).unwrap().records, records);
        }
    }

    #[test]
    fn a_foreign_record_is_an_error() {
        let mut bytes =
            encode([Record::Heard(Transmission { clerk: 1, number: 1, resend: false })], 0, 0).unwrap();
        let at = bytes.len() as u64;
        frames::encode(&mut bytes, at, 0, &[9, 9, 9]).unwrap();
        assert!(matches!(decode(&bytes), Err(WalError::Foreign { index: 1, .. })));
    }
}
