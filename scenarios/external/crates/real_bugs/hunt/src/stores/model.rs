//! The transactions of the workload. Each writer has keys of its own, whose values follow from the number of its transactions.

use std::collections::BTreeMap;

pub type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

pub struct Change {
    pub key: Vec<u8>,
    /// None removes the row.
    pub value: Option<Vec<u8>>,
}

/// Returns the changes of a writer's transaction. The last one stores its number.
pub fn transaction(writer: u8, number: u64) -> Vec<Change> {
    let mut random = fastrand::Rng::with_seed(number << 8 | u64::from(writer));
    let first = random.u8(..12);
    let mut changes: Vec<_> = (first..first + random.u8(1..4))
        .map(|key| Change {
            key: vec![writer, key],
            value: (random.u8(..4) > 0).then(|| vec![number as u8; 3 << random.u8(..12)]),
        })
        .collect();
    changes.push(Change { key: counter(writer), value: Some(number.to_be_bytes().to_vec()) });
    changes
}

fn counter(writer: u8) -> Vec<u8> {
    vec![writer, u8::MAX]
}

pub fn apply(rows: &mut Rows, changes: Vec<Change>) {
    for Change { key, value } in changes {
        match value {
            Some(value) => rows.insert(key, value),
            None => rows.remove(&key),
        };
    }
}

/// Asserts that the rows of a writer are those after some number of its transactions, and returns that number.
pub fn check(rows: &Rows, writer: u8) -> u64 {
    let number = |bytes: &Vec<u8>| u64::from_be_bytes(bytes[..].try_into().expect("a counter has 8 bytes"));
    let count = rows.get(&counter(writer)).map_or(0, number);
    let mut expected = Rows::new();
    (1..=count).for_each(|number| apply(&mut expected, transaction(writer, number)));
    for key in (0..16).map(|key| vec![writer, key]) {
        let describe = |rows: &Rows| {
            let value = rows.get(&key).map_or(&[][..], Vec::as_slice);
            format!("{} bytes from {}", value.len(), value.first().unwrap_or(&0))
        };
        assert!(
            rows.get(&key) == expected.get(&key),
            "a snapshot has part of a transaction: after {count}, row {key:?} has {}, not {}",
            describe(rows),
            describe(&expected)
        );
    }
    count
}

/// Returns the changes as an entry of a log.
pub fn encode(changes: &[Change]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Change { key, value } in changes {
        let value = value.as_deref().unwrap_or_default();
        bytes.extend([key, &(value.len() as u16).to_be_bytes()[..], value].concat());
    }
    bytes
}

/// Returns an entry that creates these rows.
pub fn encode_rows(rows: Rows) -> Vec<u8> {
    encode(&Vec::from_iter(rows.into_iter().map(|(key, value)| Change { key, value: Some(value) })))
}

pub fn decode(mut bytes: &[u8]) -> Vec<Change> {
    let mut changes = Vec::new();
    while let [writer, key, high, low, rest @ ..] = bytes {
        let (value, rest) = rest.split_at(u16::from_be_bytes([*high, *low]).into());
        changes.push(Change { key: vec![*writer, *key], value: (!value.is_empty()).then(|| value.to_vec()) });
        bytes = rest;
    }
    changes
}
