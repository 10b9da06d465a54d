//! Lines, buffers and merges, compared with simple implementations.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use proptest::prelude::*;

use super::*;
use crate::app::{Application, Emit, WordCount};

/// Returns a job for files of these lengths, in which the small ones are combined.
fn combined(lengths: &[u64], size: u64) -> Job {
    let input = |length: &u64| Input { path: "in".into(), length: *length, version: 0, copies: vec![] };
    let inputs: Vec<Input> = lengths.iter().map(input).collect();
    Job {
        id: 1,
        app: "wc".into(),
        args: vec![],
        splits: combined_splits(&inputs, size, 16),
        inputs,
        reduces: 1,
    }
}

/// With other numbers, the unfinished jobs of this version could not be resumed.
#[test]
fn small_files_make_few_tasks_but_enough_for_several_workers() {
    let tasks = |lengths: &[u64]| combined(lengths, 32 << 20).splits.len();
    assert_eq!(tasks(&[6000; 8]), 8);
    assert_eq!(tasks(&[6000; 480]), 16);
    assert_eq!(tasks(&[0; 480]), 0);
    assert_eq!(tasks(&[1 << 20; 480]), 120);
    assert_eq!(tasks(&[1; 50_000]), 50);
    assert_eq!(tasks(&[&[10; 500][..], &[64 << 20], &[10; 500]].concat()), 4);
}

#[test]
fn a_split_that_merely_exceeds_its_file_takes_no_other() {
    let mut job = combined(&[5, 5], 10);
    job.splits.iter_mut().for_each(|split| split.length = 10);
    assert_eq!((job.several_files(0), job.several_files(1)), (None, None));
}

/// Returns all lines of a text with their offsets, found with splits and reads of these sizes, `at_once` per
/// call.
fn lines_of(text: &[u8], split: u64, read: usize, at_once: usize) -> Vec<(u64, Vec<u8>)> {
    let mut found = Vec::new();
    for (offset, length) in splits(text.len() as u64, split) {
        let mut lines = Lines::new(offset, length);
        while let Some(at) = lines.wants() {
            let rest = &text[text.len().min(at as usize)..];
            let mut read = &rest[..rest.len().min(read)];
            loop {
                let mut left = at_once;
                let each = |offset, line: &[u8]| {
                    found.push((offset, line.to_vec()));
                    left -= 1;
                    if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
                };
                let taken = lines.feed(read, each).unwrap();
                read = &read[taken..];
                if read.is_empty() || lines.wants().is_none() {
                    break;
                }
            }
        }
    }
    found
}

proptest! {
    #[test]
    fn every_line_is_in_one_split(
        text in prop::collection::vec(prop_oneof![Just(b'\n'), Just(b'a'), any::<u8>()], 0..80),
        split in 1_u64..40,
        read in 1_usize..20,
        at_once in 1_usize..4,
    ) {
        let mut offset = 0;
        let mut expected = Vec::new();
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            expected.push((offset, line.strip_suffix(b"\n").unwrap_or(line).to_vec()));
            offset += line.len() as u64;
        }
        prop_assert_eq!(lines_of(&text, split, read, at_once), expected);
    }

    #[test]
    fn splits_cover_a_file(length in 0_u64..10_000, size in 1_u64..500) {
        let mut next = 0;
        for (offset, bytes) in splits(length, size) {
            prop_assert!(offset == next && bytes > 0 && bytes <= size + size / 10);
            next += bytes;
        }
        prop_assert_eq!(next, length);
    }

    #[test]
    fn combined_splits_cover_each_file_once(
        lengths in prop::collection::vec(prop_oneof![Just(0), 1_u64..10, 1_u64..300], 0..100),
        size in 1_u64..200,
    ) {
        let job = combined(&lengths, size);
        let mut covered = vec![0; lengths.len()];
        for (map, split) in (0..).zip(&job.splits) {
            prop_assert!(split.length > 0 && split.length <= size + size / 10);
            let files = job.several_files(map).map(|files| files.iter().map(|(whole, _)| *whole).collect());
            for piece in files.unwrap_or(vec![*split]) {
                prop_assert_eq!(piece.offset, covered[piece.input as usize]);
                covered[piece.input as usize] += piece.length;
            }
        }
        prop_assert_eq!(covered, lengths);
    }

    #[test]
    fn a_buffer_is_written_sorted_and_complete(
        keys in prop::collection::vec("[a-c]{0,3}", 0..60),
        combines in any::<bool>(),
        parts in 1_u32..4,
        room in 1_usize..40,
    ) {
        let mut buffer = PairBuffer::new(combines, 1 << 20);
        for key in &keys {
            buffer.emitter(&WordCount).emit(key.as_bytes(), &1_u64.to_le_bytes());
        }
        let mut sorted = buffer.sort(parts, |_, key| WordCount.partition(key, parts));
        let (mut bytes, mut more) = (Vec::new(), true);
        while more {
            let mut piece = Vec::new();
            more = buffer.encode(&mut sorted, &mut piece, room);
            bytes.extend(piece);
        }
        buffer.clear();
        prop_assert!(buffer.is_empty() && sorted.ends.len() == parts as usize);
        let (mut found, mut start) = (BTreeMap::new(), 0);
        for (part, end) in (0..).zip(&sorted.ends) {
            let pairs = pairs(vec![bytes[start..*end as usize].to_vec()]);
            prop_assert!(pairs.is_sorted_by_key(|(key, _)| key.clone()));
            for (key, value) in pairs {
                prop_assert_eq!(WordCount.partition(&key, parts), part);
                let count = found.entry(key).or_insert((0, 0));
                *count = (count.0 + 1, count.1 + u64::from_le_bytes(*value.first_chunk().unwrap()));
            }
            start = *end as usize;
        }
        for (key, (times, sum)) in &found {
            prop_assert_eq!(*sum, keys.iter().filter(|known| known.as_bytes() == key).count() as u64);
            prop_assert!(!combines || *times == 1);
        }
        prop_assert_eq!(found.values().map(|(_, sum)| *sum).sum::<u64>(), keys.len() as u64);
    }

    #[test]
    fn merged_runs_are_one_sorted_run(runs in prop::collection::vec(prop::collection::vec("[a-d]{0,2}", 0..12), 0..6)) {
        let mut all: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
        let mut encoded = Vec::new();
        for (number, run) in (0_u8..).zip(&runs) {
            let (mut run, mut bytes) = (run.clone(), Vec::new());
            run.sort();
            run.iter().for_each(|key| encode(&mut bytes, key.as_bytes(), &[number]));
            all.extend(run.into_iter().map(|key| (key.into_bytes(), vec![number])));
            encoded.push(bytes);
        }
        // Pairs with equal keys are in the order of the runs.
        all.sort();
        prop_assert_eq!(pairs(encoded), all);
    }

    #[test]
    fn a_damaged_run_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..40), cut in 1_usize..9) {
        let mut cursor = Cursor::default();
        let mut rest = bytes.as_slice();
        for _ in 0..200 {
            match cursor.advance() {
                Err(_) => break,
                Ok(true) if cursor.pair().is_none() => break,
                Ok(true) => {}
                Ok(false) => {
                    let (now, later) = rest.split_at(rest.len().min(cut));
                    cursor.push(now);
                    rest = later;
                }
            }
        }
    }
}

fn pairs(runs: Vec<Vec<u8>>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut merge = Merge::default();
    for run in runs {
        let mut cursor = Cursor::whole(run);
        assert!(cursor.advance().unwrap());
        merge.add(cursor);
    }
    let mut pairs = Vec::new();
    while let Some((key, value)) = merge.pair() {
        pairs.push((key.to_vec(), value.to_vec()));
        assert!(merge.top().unwrap().1.advance().unwrap());
        merge.settle();
    }
    pairs
}

#[test]
fn a_line_that_is_too_long_is_an_error() {
    let mut lines = Lines::new(0, 1);
    let mebibyte = vec![b'x'; 1 << 20];
    let fed = (0..65).map(|_| lines.feed(&mebibyte, |_, _| ControlFlow::Continue(()))).find(Result::is_err);
    assert_eq!(fed, Some(Err(TooLong(0))));
}

#[test]
fn the_hash_is_that_of_the_labs() {
    assert_eq!([hash(b""), hash(b"a"), hash(b"foobar")], [0x011c_9dc5, 0x640c_292c, 0x3f9c_f968]);
}
