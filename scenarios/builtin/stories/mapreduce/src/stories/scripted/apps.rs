//! The applications of a scripted worker, their input, and the story of combiners.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use stormglass_harness::{Stage, Story};
use stormglass_kit::Sizes;
use stormglass_mapreduce::app::{self, Application, Emit, Record, WordCount};
use stormglass_mapreduce::message::Bytes;
use stormglass_mapreduce::protocol::hash;
use stormglass_mapreduce::worker::Config;
use stormglass_sim::World;

use super::super::costs::HEADERS;
use super::super::reference::sequential;
use super::expect;
use super::fake_coordinator::FakeCoordinator;

/// The beginnings of lines on which a function of the application "copy" panics.
pub(super) const BAD_MAP: &str = "bad map";
pub(super) const BAD_PARTITION: &str = "bad partition";
pub(super) const BAD_REDUCE: &str = "bad reduce";
pub(super) const BAD_FINISH: &str = "bad finish";

/// A line for which it returns a part that does not exist.
pub(super) const NO_PART: &str = "no part";

/// Two words with the same length, the same first eight letters, and the same hash in the combiner's table.
const TWINS: [&str; 2] = ["seafareraaqfq", "seafareraayzn"];

/// The lengths of two words of repeated "sill" that have the same hash, too. The second is the beginning of the first.
const TWIN_LENGTHS: [usize; 2] = [3962, 2009];

/// What the application "copy" has done.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Work {
    /// The calls of its map and reduce functions.
    pub(super) calls: usize,
    /// The bytes that it has mapped.
    pub(super) mapped: usize,
    /// The bytes of its output.
    pub(super) written: usize,
}

thread_local! {
    /// A worker finds its application by a plain function, which can capture nothing.
    static WORK: Cell<Work> = Cell::default();
}

/// Returns the work since the last call.
pub(super) fn take_work() -> Work {
    WORK.take()
}

pub(super) fn find(name: &str, args: &[Bytes]) -> Result<Rc<dyn Application>, String> {
    match name {
        "copy" => Ok(Rc::new(CopyLines)),
        "initials" => Ok(Rc::new(Initials)),
        "least" => Ok(Rc::new(Least)),
        _ => app::built_in(name, args),
    }
}

/// Returns lines of random letters, each of this length without its newline.
pub(super) fn lines(world: World, count: usize, length: usize) -> Vec<u8> {
    let draw = world.stream("workload");
    let mut content = Vec::new();
    for _ in 0..count {
        let letters = draw.below(u64::MAX).to_le_bytes().map(|byte| b'a' + byte % 26);
        content.extend(&letters.repeat(length.div_ceil(8))[..length]);
        content.push(b'\n');
    }
    content
}

/// Returns the output of "copy" with one part.
pub(super) fn sorted(content: &[u8]) -> Vec<u8> {
    let mut lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    lines.sort_unstable();
    lines.concat()
}

fn panic_on(bad: &str, found: &[u8]) {
    if found.starts_with(bad.as_bytes()) {
        // A panic without its message on stderr. A message with arguments is a `String`.
        let message = "a dragon";
        std::panic::resume_unwind(if bad == BAD_REDUCE {
            Box::new(message.to_owned())
        } else {
            Box::new(message)
        });
    }
}

/// Copies each line.
struct CopyLines;

impl Application for CopyLines {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        panic_on(BAD_MAP, record.line);
        let work = WORK.get();
        WORK.set(Work { calls: work.calls + 1, mapped: work.mapped + record.line.len(), ..work });
        out.emit(record.line, b"");
    }

    fn reduce(&self, key: &[u8], _value: &[u8], _state: &mut Vec<u8>, out: &mut Vec<u8>) {
        panic_on(BAD_REDUCE, key);
        let work = WORK.get();
        WORK.set(Work { calls: work.calls + 1, written: work.written + key.len() + 1, ..work });
        out.extend_from_slice(key);
        out.push(b'\n');
    }

    fn finish(&self, key: &[u8], _state: &[u8], _out: &mut Vec<u8>) {
        panic_on(BAD_FINISH, key);
    }

    fn partition(&self, key: &[u8], parts: u32) -> u32 {
        panic_on(BAD_PARTITION, key);
        if key == NO_PART.as_bytes() { parts } else { hash(key) % parts }
    }
}

/// Lists the letters that follow each initial. A combined value grows, or stays as it is.
struct Initials;

impl Application for Initials {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        if let [initial, next, rest @ ..] = record.line {
            out.count("lines", 1);
            out.count("letters left out", rest.len() as u64);
            out.emit(&[*initial], &[*next]);
        }
    }

    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, _out: &mut Vec<u8>) {
        self.combine(key, state, value);
    }

    fn finish(&self, key: &[u8], state: &[u8], out: &mut Vec<u8>) {
        out.extend([key, b" ", state, b"\n"].concat());
    }

    fn combines(&self) -> bool {
        true
    }

    fn combine(&self, _key: &[u8], sum: &mut Vec<u8>, value: &[u8]) {
        sum.extend_from_slice(value);
        sum.sort_unstable();
        sum.dedup();
    }
}

/// Finds the least value of each key, in lines with a key, a space and a value. A combined value may shrink.
struct Least;

impl Application for Least {
    fn map(&self, record: &Record<'_>, out: &mut dyn Emit) {
        let mut parts = record.line.splitn(2, |byte| *byte == b' ');
        out.emit(parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    }

    fn reduce(&self, key: &[u8], value: &[u8], state: &mut Vec<u8>, _out: &mut Vec<u8>) {
        // The space tells an empty value from none.
        let value = [b" ", value].concat();
        if state.is_empty() {
            state.clone_from(&value);
        }
        self.combine(key, state, &value);
    }

    fn finish(&self, key: &[u8], state: &[u8], out: &mut Vec<u8>) {
        out.extend([key, state, b"\n"].concat());
    }

    fn combines(&self) -> bool {
        true
    }

    fn combine(&self, _key: &[u8], sum: &mut Vec<u8>, value: &[u8]) {
        if value < sum.as_slice() {
            *sum = value.to_vec();
        }
    }
}

/// Returns input for [`Least`] whose lengths need one to three bytes. The last pair is empty, and follows a spill.
fn odd_pairs(world: World) -> Vec<u8> {
    let draw = world.stream("odd pairs");
    let length = |lengths: [usize; 5]| lengths[draw.below(5) as usize];
    let mut pairs: Vec<_> =
        (0..12).map(|_| (length([1, 1, 8, 9, 128]), length([0, 1, 5, 127, 128]))).collect();
    pairs.extend([
        (length([600, 16_383, 16_384, 65_536, 70_000]), 1),
        (2, length([600, 16_383, 16_384, 65_536, 70_000])),
    ]);
    draw.shuffle(&mut pairs);
    pairs.push((3, 2000));
    let pair = |(key, value)| [vec![b'k'; key], vec![b' '], lines(world, 1, value)].concat();
    pairs.into_iter().flat_map(pair).chain(*b"\n").collect()
}

pub(super) fn combiners() -> Story {
    let claim = "A map task sends each key once, however many and long the keys are, and if values grow";
    Story::new("mapreduce/combiners", claim, async |stage: Stage| {
        let (coordinator, world) = (FakeCoordinator::new(&stage), stage.world());
        if stage.step_enabled("many keys") {
            let mut words = [3, 8, 9, 20].map(|length| lines(world, 300, length)).concat();
            words.extend(TWINS.iter().flat_map(|word| word.bytes().chain(*b"\n")));
            words.extend(TWIN_LENGTHS.iter().flat_map(|n| "sill".bytes().cycle().take(*n).chain(*b"\n")));
            combine(&coordinator, "wc", &WordCount, words.repeat(2)).await;
        }
        if stage.step_enabled("growing values") {
            combine(&coordinator, "initials", &Initials, lines(world, 300, 5)).await;
        }
        if stage.step_enabled("odd pairs") {
            let (content, fan_in) = (odd_pairs(world), world.stream("limits").below(4) as usize);
            let config = Config { memory: 2000, chunk: 16 << 10, fan_in, ..coordinator.config() };
            let sizes = Sizes::observe(world);
            coordinator.begin(&config, "least", 1).await;
            coordinator.reduce(0, &[coordinator.map(0, &content).await]).await;
            coordinator
                .expect_output(&sequential(&Least, &[(String::new(), content)], 1, |_| false).output[&0]);
            coordinator.expect_files(1);
            for kind in ["Fetch reply", "WriteOutput"] {
                sizes.check(&stage, kind, config.chunk + HEADERS);
            }
        }
    })
}

async fn combine(coordinator: &FakeCoordinator, name: &str, app: &dyn Application, content: Vec<u8>) {
    coordinator.begin(&coordinator.config(), name, 1).await;
    let output = coordinator.assign_map(0, &content);
    let mut counters = coordinator.completion().await;
    counters.extend(coordinator.reduce(0, &[output]).await);
    let mut counters: BTreeMap<String, u64> = counters.into_iter().collect();
    let expected = sequential(app, &[(String::new(), content)], 1, |_| false);
    coordinator.expect_output(&expected.output[&0]);
    let stage = &coordinator.stage;
    expect(stage, "equal keys are sent once", counters.get("values reduced"), counters.get("keys reduced"));
    counters.retain(|name, _| expected.counters.contains_key(name));
    expect(stage, "the counters are those of a sequential run", counters, expected.counters);
}
