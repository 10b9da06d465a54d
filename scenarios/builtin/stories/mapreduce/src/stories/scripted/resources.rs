//! What a task costs its worker: memory, open files, reads and writes, and the time for which other tasks of its
//! thread must wait. None of it shows in the output.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::worker::Config;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::{Fate, Rule};

use super::super::checks::is_map_output;
use super::apps::{lines, sorted, take_work};
use super::fake_coordinator::FakeCoordinator;
use super::{expect_in, sent};

/// The most bytes that a pair has on disk besides its key and value: two lengths.
const LENGTHS: usize = 3;

pub(super) fn story() -> Story {
    let claim = "A task keeps its limits on memory and open files, works in pieces, and lets other tasks run";
    Story::new("mapreduce/resources", claim, async |stage: Stage| {
        let meter = Meter::new(&stage);
        if stage.step_enabled("spills") {
            meter.spill().await;
        }
        for rounds in stage.each("rounds", [1, 2]) {
            meter.merge_in_rounds(rounds).await;
        }
        for fan_in in stage.each("shuffle", [64, 3]) {
            meter.shuffle(fan_in).await;
        }
        for (count, length) in stage.each("turns", [(2500, 3), (150, 1000)]) {
            meter.take_turns(count, length).await;
        }
        for chunk in stage.each("splits", [meter.draw(50, 200), 1 << 20]) {
            meter.read_splits(chunk).await;
        }
    })
}

/// What an attempt has used. Sizes are in bytes.
#[derive(Debug, Default)]
struct Used {
    files: BTreeSet<PathBuf>,
    most_open: usize,
    written: usize,
    writes: usize,
    largest_write: usize,
    /// The reads of spills and runs.
    reads: usize,
    fetched: usize,
    /// The most that was fetched and not written to the disk.
    most_held: usize,
    output: usize,
    /// The most output that the store had not received.
    most_unsent: usize,
    /// The steps in which the application was called, and the most calls and mapped bytes in one of them.
    turns: usize,
    most_calls: usize,
    most_mapped: usize,
}

/// A worker, and what its attempt has used so far.
struct Meter {
    coordinator: FakeCoordinator,
    used: Rc<RefCell<Used>>,
}

impl Meter {
    fn new(stage: &Stage) -> Meter {
        let (coordinator, used) = (FakeCoordinator::new(stage), Rc::new(RefCell::new(Used::default())));
        let counted = used.clone();
        // A rule that selects no message.
        stage.world().rule(Rule::new(Fate::Drop).kind("Fetch reply").to(coordinator.worker).matching(
            move |message| {
                counted.borrow_mut().fetched += message.payload.len();
                false
            },
        ));
        // What an earlier run on this thread has left.
        take_work();
        let (watched, counted, size) = (coordinator.clone(), used.clone(), RefCell::new(0));
        stage.watch(move || {
            let (now, open) = watched.world.disk(watched.worker, |disk| (disk.used(), disk.handles().len()));
            let write = now.saturating_sub(size.replace(now)) as usize;
            counted.borrow_mut().add_step(write, open, watched.heard(|heard| heard.output.0.len()));
            Ok(())
        });
        Meter { coordinator, used }
    }

    async fn begin(&self, config: &Config) {
        let FakeCoordinator { world, worker, .. } = self.coordinator;
        self.coordinator.begin(config, "copy", 1).await;
        let (written, read) = (self.used.clone(), self.used.clone());
        // Rules that select no file.
        let writes = FaultRule::new(Fault::WriteError).when(move |path| {
            written.borrow_mut().files.insert(path.to_owned());
            false
        });
        let reads = FaultRule::new(Fault::ReadError).when(move |path: &Path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            read.borrow_mut().reads += usize::from(!is_map_output(&name));
            false
        });
        world.disk(worker, |disk| [writes, reads].map(|rule| disk.fault(rule)));
        self.used.take();
    }

    fn draw(&self, least: usize, most: usize) -> usize {
        least + self.coordinator.world.stream("limits").below((most - least + 1) as u64) as usize
    }

    fn at_most(&self, claim: &str, found: usize, most: usize) {
        expect_in(&self.coordinator.stage, claim, found, 0..=most);
    }

    /// Checks the sizes of reads and writes, for pairs of this length. Only the ends of files may be small.
    fn check_pieces(&self, used: &Used, config: &Config, pair: usize) {
        let ends = 2 * used.files.len();
        self.at_most("a write has about one chunk", used.largest_write, config.chunk + pair + LENGTHS);
        self.at_most("a task writes whole chunks", used.writes, used.written / config.chunk + ends);
        self.at_most("a merge reads hundreds of bytes at a time", used.reads, used.written / 256 + ends);
        self.at_most("a merge opens only as many runs as it may", used.most_open, config.fan_in + 1);
    }

    async fn spill(&self) {
        let (pairs, length, memory) = (400, 8, self.draw(1000, 2000));
        for chunk in [self.draw(64, 128), 1 << 20] {
            let config = Config { memory, chunk, fan_in: 1000, ..self.coordinator.config() };
            self.begin(&config).await;
            self.coordinator.map(0, &lines(self.coordinator.world, pairs, length)).await;
            let used = self.used.take();
            // To keep and sort a pair takes more memory than its bytes.
            let spills = |more: usize| pairs * (length + more) / memory;
            let found = used.files.len().saturating_sub(1);
            expect_in(
                &self.coordinator.stage,
                "a spill fills the memory",
                found,
                spills(16)..=spills(100) + 1,
            );
            self.check_pieces(&used, &config, length);
        }
    }

    /// Each line is larger than the memory, and their number is a power of the fan-in.
    async fn merge_in_rounds(&self, rounds: u32) {
        let (fan_in, length) = (self.draw(3, 4), 600);
        let config = Config { memory: length - 1, fan_in, ..self.coordinator.config() };
        self.begin(&config).await;
        let pairs = fan_in.pow(rounds);
        self.coordinator.map(0, &lines(self.coordinator.world, pairs, length)).await;
        let (used, once) = (self.used.take(), pairs * (length + LENGTHS));
        self.at_most(
            "a pair is written once, and once in each round",
            used.written,
            once * (1 + rounds as usize),
        );
        self.check_pieces(&used, &config, length);
    }

    /// A reducer fetches one part that is larger than its memory, and many small ones.
    async fn shuffle(&self, fan_in: usize) {
        let (coordinator, length) = (&self.coordinator, 30);
        let config = Config { memory: 1000, chunk: self.draw(128, 256), fan_in, ..coordinator.config() };
        self.begin(&config).await;
        // With a small fan-in, there are enough runs for several merges.
        let parts = if fan_in < 12 { 24 } else { 12 };
        let mut contents: Vec<Vec<u8>> = (0..parts).map(|_| lines(coordinator.world, 6, length)).collect();
        let small = contents.len() * 6 * (length + LENGTHS);
        // All pairs of the large part have the same key.
        contents.insert(0, lines(coordinator.world, 1, length).repeat(60));
        let mut outputs = Vec::new();
        for (map, content) in (0..).zip(&contents) {
            outputs.push(coordinator.map(map, content).await);
        }
        self.used.take();
        let before = sent(coordinator.world, "WriteOutput");
        coordinator.reduce(0, &outputs).await;
        let (used, expected) = (self.used.take(), sorted(&contents.concat()));
        coordinator.expect_output(&expected);
        self.check_pieces(&used, &config, length);
        self.at_most("a reducer keeps its limit on memory", used.most_held, config.memory + config.chunk);
        self.at_most("a reducer sends its output as it arises", used.most_unsent, config.chunk + length + 1);
        let writes = (sent(coordinator.world, "WriteOutput") - before) as usize;
        self.at_most("a reducer sends its output in chunks", writes, 2 * expected.len() / config.chunk + 2);
        if fan_in > outputs.len() {
            self.at_most("few runs are written only once", used.written, used.fetched);
            self.at_most(
                "small parts are merged in memory",
                used.files.len(),
                small / (config.memory / 2) + 2,
            );
            // A run has half of the memory and at most one more part, which has at most a quarter.
            let runs = used.files.iter().filter(|path| !path.ends_with("worker")).count();
            let least = 1 + small / (config.memory * 3 / 4);
            self.at_most("a reducer keeps only half of its memory of small parts", least, runs);
        }
    }

    /// A task that computes without a pause can be neither cancelled nor interrupted.
    async fn take_turns(&self, count: usize, length: usize) {
        let coordinator = &self.coordinator;
        self.begin(&coordinator.config()).await;
        let check = || {
            let used = self.used.take();
            self.at_most("a task lets others run after some records", used.most_calls, 2048);
            self.at_most("a task lets others run after some bytes", used.most_mapped, 128 << 10);
            self.at_most("a task does not pause after each record", used.turns, count / 16);
        };
        let output = coordinator.map(0, &lines(coordinator.world, count, length)).await;
        check();
        coordinator.reduce(0, &[output]).await;
        check();
    }

    /// A file has one long line and many short ones, and grows during the job. Its last line has no newline.
    async fn read_splits(&self, chunk: usize) {
        let coordinator = &self.coordinator;
        // The worker expects the file on its own disk, and must turn to the store.
        self.begin(&Config { chunk, near_store: true, ..coordinator.config() }).await;
        let content = [lines(coordinator.world, 1, 2999), lines(coordinator.world, 2200, 9)].concat();
        let splits = [(0, 0, 0), (500, 500, 0), (2600, 500, 10), (4000, 500, 50), (24_500, 499, 50)];
        for (offset, length, records) in splits {
            let output = coordinator.assign_split(0, &content[..content.len() - 1], offset, length);
            coordinator.orders().input.extend(b"appended\n");
            coordinator.completion().await;
            let reads = coordinator.heard(|heard| heard.reads.clone());
            self.at_most("a read has at most one chunk", reads.iter().copied().max().unwrap_or(0), chunk);
            self.at_most(
                "a task reads little more than its split",
                reads.iter().sum(),
                501 + chunk.min(16 << 10),
            );
            coordinator.reduce(0, &[output]).await;
            let first = offset.max(3000) as usize;
            coordinator.expect_output(&sorted(&content[first..first + records * 10]));
        }
    }
}

impl Used {
    /// Adds a step of the world: its write, the number of open files, and the output that the store has.
    fn add_step(&mut self, write: usize, open: usize, stored: usize) {
        let work = take_work();
        self.most_open = self.most_open.max(open);
        self.written += write;
        self.writes += usize::from(write > 0);
        self.largest_write = self.largest_write.max(write);
        self.most_held = self.most_held.max(self.fetched.saturating_sub(self.written));
        self.output += work.written;
        self.most_unsent = self.most_unsent.max(self.output.saturating_sub(stored));
        self.turns += usize::from(work.calls > 0);
        self.most_calls = self.most_calls.max(work.calls);
        self.most_mapped = self.most_mapped.max(work.mapped);
    }
}
