//! Most attempts fail at their end. The workers' disks have enough space for the useful files, but not for
//! those of all failed attempts. One disk is full for a while.

use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::app::{Application, Emit, Record, WordCount};
use stormglass_mapreduce::message::Bytes;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) const NAME: &str = "mapreduce/small_disks";

/// The last line of each file, on which most attempts fail.
const LAST: &[u8] = b"the end";

pub(super) fn story() -> Story {
    Story::new(NAME, "Files of failed attempts are removed, and a disk that was full is used again", run)
        .requires_fair_schedule() // the only symptom is the duration
        .sometimes("an attempt failed")
        .sometimes("mapreduce: a worker removed what an attempt had left")
}

/// Counts words, but fails with probability 15/16 at the end of a file.
struct Unreliable;

impl Application for Unreliable {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        if record.line == LAST && below(16) > 0 {
            // A panic without its message on stderr.
            std::panic::resume_unwind(Box::new("a random failure"));
        }
        WordCount.map(record, out);
    }

    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, out: &mut Vec<u8>) {
        WordCount.reduce(key, value, state, out);
    }

    fn finish(&self, key: &[u8], state: &[u8], out: &mut Vec<u8>) {
        WordCount.finish(key, state, out);
    }
}

fn unreliable(_: &str, _: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    Ok(Rc::new(Unreliable))
}

async fn run(stage: Stage) {
    let world = stage.world();
    let stream = world.stream("blows");
    let mut setup = Setup::new(&stage, 6);
    (setup.find, setup.expects) = (unreliable, false);
    // With so little memory, a task writes a spill after a few words.
    setup.memory = 200;
    setup.costs = between(5, 50);
    setup.policy.max_failures = 10_000;
    for (_, content) in &mut setup.files {
        content.extend([LAST, b"\n"].concat());
    }
    // A pair consists of its key, a count of eight bytes, and two lengths.
    let words = setup.files.iter().flat_map(|(_, content)| content.split(|byte| !byte.is_ascii_alphabetic()));
    let pairs: usize = words.filter(|word| !word.is_empty()).map(|word| word.len() + 10).sum();
    let cluster = Cluster::new(&stage, setup);
    // Space for the output of all map tasks, and twice as much for merges.
    let room = 3 * pairs as u64;
    for &worker in &cluster.workers {
        world.disk(worker, |disk| disk.leave_room(room));
    }
    world.disk(cluster.workers[0], |disk| disk.leave_room(stream.below(200)));
    sleep(Duration::from_millis(stream.below(2000))).await;
    world.disk(cluster.workers[0], |disk| disk.leave_room(room));
    cluster.finish(Duration::from_secs(300)).await;
}
