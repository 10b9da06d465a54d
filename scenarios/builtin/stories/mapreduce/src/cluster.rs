//! `stormglass cluster mapreduce`: counts words while the coordinator and the workers are killed, and compares the
//! output with the counts of a plain loop.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use stormglass_kit::Deployment;

use crate::token;

const INPUTS: usize = 8;
const WORDS: u64 = 40_000;
const REDUCES: usize = 4;
const WORKERS: usize = 3;

pub(super) fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let address = cluster.address()?;
    cluster.environment.push((token::VARIABLE, token::draw()));
    cluster.files = (0..INPUTS).map(|number| (input(number), text(number))).collect();
    let inputs: Vec<String> = (0..INPUTS).map(input).collect();
    let job = format!("mapreduce wc {} --reduce {REDUCES} --split 4K --dead-after 1s", inputs.join(" "));
    cluster.job(&format!("{job} --workers 0 --listen {address} --output output"), check);
    // Undisturbed, the job takes less than a second.
    cluster.kill_every = Some(Duration::from_millis(50));
    for number in 1..=WORKERS {
        cluster.server(&format!("worker-{number}"), &format!("mapreduce worker --join {address}"));
    }
    Ok(())
}

fn input(number: usize) -> String {
    format!("input-{number}")
}

/// Returns a text in which a few words are frequent and many are rare.
fn text(number: usize) -> Vec<u8> {
    let letters = |mut word: u64| {
        let mut letters = vec![b' '];
        while word > 0 {
            letters.push(b'a' + (word % 26) as u8);
            word /= 26;
        }
        letters
    };
    (1..=WORDS).flat_map(|n| letters(n * n * (number as u64 + 1) % 10_007)).collect()
}

fn check(directory: &Path) -> io::Result<Result<String, String>> {
    let mut expected = BTreeMap::<String, usize>::new();
    for number in 0..INPUTS {
        for word in fs::read_to_string(directory.join(input(number)))?.split_whitespace() {
            *expected.entry(word.to_owned()).or_default() += 1;
        }
    }
    let mut counted = BTreeMap::new();
    for reduce in 0..REDUCES {
        let output = fs::read_to_string(directory.join(format!("output/mr-out-{reduce}")))?;
        for (word, count) in output.lines().filter_map(|line| line.split_once(' ')) {
            if counted.insert(word.to_owned(), count.parse().unwrap_or(0)).is_some() {
                return Ok(Err(format!("wrong output: `{word}` is in it twice")));
            }
        }
    }
    if let Some((word, count)) = expected.iter().find(|(word, count)| counted.get(*word) != Some(count)) {
        let found = counted.get(word).copied().unwrap_or(0);
        return Ok(Err(format!(
            "wrong output: `{word}` was counted {found} times, but the input has it {count} times"
        )));
    }
    Ok(if counted.len() == expected.len() {
        Ok(format!("the output is correct: {} different words", expected.len()))
    } else {
        Err("wrong output: it has words that the input does not have".to_owned())
    })
}
