//! The application always panics on some lines. After two failures on the same line, the next attempt skips
//! it, and the rest of the output is complete (§4.6). If skipping is disabled, the job fails and names the
//! line.

use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::app::{Application, Emit, Record, WordCount};
use stormglass_mapreduce::message::Bytes;
use stormglass_mapreduce::spec::Observation;

use super::cluster::Cluster;
use super::reference::sequential;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/bad_records";

/// A line on which the map function fails, and the beginning of the words on which the reduce function does.
const BAD_LINE: &[u8] = b"here be dragons";
const BAD_KEY: &[u8] = b"kraken";

pub(super) fn story() -> Story {
    Story::new(
        NAME,
        "Records on which the application fails are skipped, or the job fails and names them",
        run,
    )
    .sometimes("an attempt failed")
    .sometimes("a job with a bad record failed cleanly")
}

struct Fragile;

impl Application for Fragile {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        if record.line == BAD_LINE {
            // A panic without its message on stderr.
            std::panic::resume_unwind(Box::new("a dragon"));
        }
        WordCount.map(record, out);
    }

    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, out: &mut Vec<u8>) {
        if key.starts_with(BAD_KEY) {
            std::panic::resume_unwind(Box::new("a monster"));
        }
        WordCount.reduce(key, value, state, out);
    }

    fn finish(&self, key: &[u8], state: &[u8], out: &mut Vec<u8>) {
        WordCount.finish(key, state, out);
    }
}

fn fragile(_: &str, _: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(Fragile))
}

async fn run(stage: Stage) {
    let stream = stage.world().stream("dragons");
    let mut setup = Setup::new(&stage, 4);
    (setup.find, setup.expects) = (fragile, false);
    setup.costs = between(10, 60);
    let skips = stream.below(4) > 0;
    setup.policy.skip_after = skips.then_some(2);
    for (_, content) in &mut setup.files {
        for _ in 0..stream.below(3) {
            content.extend([BAD_LINE, b"\n"].concat());
        }
    }
    (setup.split, setup.chunk) = (100 + stream.below(400), 20 + stream.below(400) as usize);
    // There are four bad words, so that some reduce task has several.
    setup.files[0]
        .1
        .extend([&b"krak kraken kraken krakens krakenlike krakenish sea\n"[..], BAD_LINE, b"\n"].concat());
    let bad = |line: &[u8]| line == BAD_LINE;
    let mut expected = sequential(&WordCount, &setup.files, setup.reduces, bad);
    for output in expected.output.values_mut() {
        let lines = output.split_inclusive(|byte| *byte == b'\n');
        *output = lines.filter(|line| !line.starts_with(BAD_KEY)).collect::<Vec<_>>().concat();
    }
    let lines = setup.files.iter().flat_map(|(_, content)| content.split(|byte| *byte == b'\n'));
    expected.counters.insert("records skipped".to_owned(), lines.filter(|line| bad(line)).count() as u64);
    expected.counters.insert("keys skipped".to_owned(), 4);
    expected.counters.entry("keys reduced".to_owned()).and_modify(|keys| *keys -= 4);
    let cluster = Cluster::new(&stage, setup);
    if skips {
        cluster.probe.observe(|| Observation::Expects(expected));
        return cluster.finish(Duration::from_secs(60)).await;
    }
    let failed = || cluster.seen.failure.borrow().is_some();
    stage
        .converges(Duration::from_secs(60), "the job fails", failed, || {
            "the job neither fails nor ends".to_owned()
        })
        .await;
    let why = cluster.seen.failure.borrow().clone().unwrap_or_default();
    stage.claim(cluster.counts().done == 0 && why.contains("dragon"), "a failure names its cause", || {
        why.clone()
    });
    stage.sometimes("a job with a bad record failed cleanly");
}
