//! A real store, whose reducers the story plays: they compete, repeat requests, leave gaps, and work for other
//! jobs. Then each write and each sync of the store fails in turn.

use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_mapreduce::message::{Answer, Attempt, Bytes, CommitOutput, ReadInput, WriteOutput};
use stormglass_mapreduce::spec::Probe;
use stormglass_mapreduce::store;
use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::net::rpc::Request;
use stormglass_sim::time::sleep;
use stormglass_sim::{NodeId, World};

use super::super::cluster::put_files;
use super::super::setup::ID;
use super::{EIO, add_caller, call, clear, expect, expect_in, fail_nth, files, ms, restart, shorten};

/// The number of pieces of an output.
const PIECES: u64 = 3;

pub(super) fn story() -> Story {
    let claim = "A store confirms only a complete and durable output of its job, and keeps nothing else";
    Story::new("mapreduce/commits", claim, run)
}

async fn run(stage: Stage) {
    let reducers = Reducers::new(&stage);
    if stage.step_enabled("wrong requests") {
        reducers.send_wrong_requests().await;
    }
    if stage.step_enabled("competition") {
        // Some outputs are larger than any buffer of the store.
        let piece = if stage.world().stream("pieces").below(2) == 0 { reducers.piece } else { 50_000 };
        Reducers { piece, ..reducers.clone() }.compete().await;
    }
    if stage.step_enabled("same time") {
        reducers.commit_together().await;
    }
    if stage.step_enabled("slow commits") {
        reducers.watch_commits().await;
    }
    if stage.step_enabled("two tasks") {
        reducers.commit_two_tasks().await;
    }
    if stage.step_enabled("reads") {
        reducers.read().await;
    }
    if stage.step_enabled("other files") {
        reducers.keep_other_files().await;
    }
    for fault in stage.each("errors", [Fault::WriteError, Fault::SyncError]) {
        let mut n = 1;
        while reducers.fail_once(fault, n).await {
            n += 1;
        }
    }
}

/// Returns the id of an attempt. Some differ only in their epoch.
fn attempt(number: u32) -> Attempt {
    Attempt { epoch: 1 + number / 2, number: number % 2 }
}

#[derive(Clone)]
struct Reducers {
    stage: Stage,
    world: World,
    store: NodeId,
    caller: NodeId,
    reduce: u32,
    /// The length of a piece.
    piece: u64,
}

impl Reducers {
    fn new(stage: &Stage) -> Reducers {
        let (world, bugs) = (stage.world(), kit::planted_bugs(stage));
        let inputs = vec!["in/0.txt".to_owned(), "in/missing.txt".to_owned()];
        let config = store::Config { inputs, output: "out".into(), bugs, probe: Probe::disabled() };
        let checked = stage.clone();
        let store = world.node("store", move || {
            let stage = checked.clone();
            kit::supervise(config.clone(), move |config| {
                let stage = stage.clone();
                async move {
                    let ended = store::run("0.0.0.0:7001".to_owned(), ID, config).await;
                    let is_named = ended.as_ref().is_err_and(|error| error.to_string().contains(EIO));
                    stage.claim(is_named, "a store ends with the error of its disk", || format!("{ended:?}"));
                    ended
                }
            })
        });
        // Some outputs have several blocks.
        let piece = world.stream("pieces").log_uniform(10.0, 5000.0) as u64;
        Reducers { stage: stage.clone(), world, store, caller: add_caller(world), reduce: 0, piece }
    }

    async fn call<T, R: Request<Reply = Answer<T>>>(&self, request: R) -> Answer<T> {
        let reply = call(self.world, self.caller, "store:7001", request).await;
        self.stage.claim(reply.is_some(), "a store answers", || format!("no reply to a {}", R::NAME));
        reply.unwrap_or(Err(String::new()))
    }

    /// Returns a piece of an attempt's output. All pieces of all attempts differ.
    fn piece(&self, number: u32, index: u64) -> WriteOutput {
        let bytes = Bytes(vec![1 + (u64::from(number) * PIECES + index) as u8; self.piece as usize]);
        let offset = index * self.piece;
        WriteOutput { job: ID, reduce: self.reduce, attempt: attempt(number), offset, bytes }
    }

    fn commit(&self, number: u32) -> CommitOutput {
        CommitOutput { job: ID, reduce: self.reduce, attempt: attempt(number), length: PIECES * self.piece }
    }

    async fn write(&self, number: u32, pieces: impl IntoIterator<Item = u64>) {
        for index in pieces {
            expect(
                &self.stage,
                "a store accepts the next piece",
                self.call(self.piece(number, index)).await,
                Ok(()),
            );
        }
    }

    /// Checks that the output of this attempt is durable, and that there are only the outputs up to this task.
    fn expect_output(&self, number: u32) {
        let output: Vec<u8> = (0..PIECES).flat_map(|index| self.piece(number, index).bytes.0).collect();
        let path = format!("out/{}", store::name(self.reduce));
        let found = self.world.disk(self.store, |disk| {
            (disk.platter_content(&path).is_ok_and(|found| found == output), disk.is_durable(&path).ok())
        });
        expect(&self.stage, "a confirmed output is complete and durable", found, (true, Some(true)));
        let mut names = files(self.world, self.store, "out");
        names.retain(|name| !name.ends_with(".receipt"));
        let outputs = (0..=self.reduce).map(store::name).collect();
        expect(&self.stage, "a store removes the files of other attempts", names, outputs);
    }

    async fn send_wrong_requests(&self) {
        let stage = &self.stage;
        clear(self.world, self.store);
        put_files(self.world, self.store, &[("in/0.txt".to_owned(), b"sea and sail".to_vec())]);
        restart(self.world, self.store).await;
        let read = ReadInput { job: ID, input: 0, offset: 8, length: 100 };
        expect(stage, "a read ends with its file", self.call(read).await, Ok(Bytes(b"sail".to_vec())));
        let refused = |what: &str, is_refused| {
            stage.claim(is_refused, "a wrong request is refused", || what.to_owned())
        };
        refused("a read of a missing file", self.call(ReadInput { input: 1, ..read }).await.is_err());
        refused("a read of no input", self.call(ReadInput { input: 2, ..read }).await.is_err());
        refused("a read for another job", self.call(ReadInput { job: ID + 1, ..read }).await.is_err());
        refused(
            "a write for another job",
            self.call(WriteOutput { job: ID + 1, ..self.piece(0, 0) }).await.is_err(),
        );
        self.write(0, [0]).await;
        refused("a write after a gap", self.call(self.piece(0, 2)).await.is_err());
        refused("a commit of a part", self.call(self.commit(0)).await.is_err());
        self.write(0, 1..PIECES).await;
        let shorter = CommitOutput { length: self.piece, ..self.commit(0) };
        refused("a commit of less than was written", self.call(shorter).await.is_err());
        refused(
            "a commit for another job",
            self.call(CommitOutput { job: ID + 1, ..self.commit(0) }).await.is_err(),
        );
        restart(self.world, self.store).await;
        refused("a commit of what an earlier process received", self.call(self.commit(0)).await.is_err());
        expect(
            stage,
            "a store removes what an earlier process received",
            files(self.world, self.store, "out"),
            vec![],
        );
    }

    async fn compete(&self) {
        let stage = &self.stage;
        clear(self.world, self.store);
        restart(self.world, self.store).await;
        shorten(self.world, self.store);
        self.write(0, 0..1).await;
        self.write(1, 0..PIECES).await;
        self.write(2, 0..PIECES).await;
        self.write(3, 0..1).await;
        let commit = async |number| {
            expect(
                stage,
                "a commit of a task with an output succeeds",
                self.call(self.commit(number)).await,
                Ok(()),
            );
            self.expect_output(1);
            self.world.disk(self.store, |disk| disk.revision())
        };
        let first = commit(1).await;
        expect(stage, "a repeated commit writes nothing", commit(2).await, first);
        self.write(4, 0..PIECES).await;
        commit(4).await;
        restart(self.world, self.store).await;
        let first = commit(1).await;
        expect(stage, "a repeated commit writes nothing", commit(1).await, first);
    }

    /// The commits of two attempts arrive while the disk is slow.
    async fn commit_together(&self) {
        clear(self.world, self.store);
        restart(self.world, self.store).await;
        for number in 0..2 {
            self.write(number, 0..PIECES).await;
        }
        self.world.disk(self.store, |disk| disk.fault(FaultRule::new(Fault::Stall(ms(20)))));
        let found = futures::join!(self.call(self.commit(0)), self.call(self.commit(1)));
        expect(&self.stage, "a commit of a task with an output succeeds", found, (Ok(()), Ok(())));
        let output = self.world.disk(self.store, |disk| disk.content(format!("out/{}", store::name(0))));
        self.expect_output(u32::from(
            output.is_ok_and(|output| output.starts_with(&self.piece(1, 0).bytes.0)),
        ));
    }

    /// The power may fail at any moment of a commit, also of one that is repeated after a restart.
    async fn watch_commits(&self) {
        let (world, path) = (self.world, format!("out/{}", store::name(0)));
        clear(world, self.store);
        for is_repeated in [false, true] {
            restart(world, self.store).await;
            self.write(0, 0..if is_repeated { 0 } else { PIECES }).await;
            let slow = world.disk(self.store, |disk| disk.fault(FaultRule::new(Fault::Stall(ms(10)))));
            let watch = async {
                for _ in 0..40 {
                    sleep(ms(5)).await;
                    let found = world.disk(self.store, |disk| disk.platter_content(&path));
                    let Ok(found) = found else {
                        continue;
                    };
                    let claim = "an output is on the platter before it gets its name";
                    expect(&self.stage, claim, found.len() as u64, PIECES * self.piece);
                }
            };
            let (is_confirmed, ()) = futures::join!(self.try_commit(0), watch);
            expect(&self.stage, "a commit can be repeated after a restart", is_confirmed, true);
            world.disk(self.store, |disk| disk.remove_fault(slow));
        }
    }

    /// One task commits while another writes. The second commit fails at the sync of the directory, and is repeated.
    async fn commit_two_tasks(&self) {
        let second = Reducers { reduce: 1, ..self.clone() };
        clear(self.world, self.store);
        restart(self.world, self.store).await;
        second.write(0, 0..1).await;
        self.write(1, 0..PIECES).await;
        let first = self.call(self.commit(1)).await;
        let has_synced = fail_nth(self.world, self.store, Fault::SyncError, 2);
        second.write(0, 1..PIECES).await;
        expect(&self.stage, "a store does not sync each piece", has_synced(), false);
        let found = (first, second.try_commit(0).await);
        expect(&self.stage, "the outputs of two tasks do not affect each other", found, (Ok(()), true));
    }

    /// A worker asks for more than a store should hold for one request, and for bytes far beyond the end.
    async fn read(&self) {
        // A large file takes longer than all other steps together.
        let size = if self.world.stream("input").below(4) == 1 { 5 << 20 } else { 100 };
        clear(self.world, self.store);
        put_files(self.world, self.store, &[("in/0.txt".to_owned(), vec![b'a'; size])]);
        restart(self.world, self.store).await;
        for (offset, expected) in [(0, 1..=4 << 20), (1 << 32, 0..=0)] {
            let read = self.call(ReadInput { job: ID, input: 0, offset, length: 8 << 20 }).await;
            let found = read.map_or(usize::MAX, |bytes| bytes.0.len());
            expect_in(&self.stage, "a read has only bytes of its file, and at most 4 MiB", found, expected);
        }
        let open = self.world.disk(self.store, |disk| disk.handles().len());
        expect_in(&self.stage, "a store has an input open at most once", open, 0..=1);
    }

    /// The first of the temporary files cannot be removed, which must not keep the store from its work.
    async fn keep_other_files(&self) {
        let names = [".mapreduce", ".mr-out-0.9.0", "mr-out-1", "notes"];
        clear(self.world, self.store);
        let all = names.iter().chain(&[".mr-out-1.1.0", ".mr-out-1.copy"]);
        let all = all.map(|name| (format!("out/{name}"), b"sea".to_vec()));
        put_files(self.world, self.store, &all.collect::<Vec<_>>());
        let stuck = FaultRule::new(Fault::WriteError).when(move |path| path.ends_with(names[1]));
        self.world.disk(self.store, |disk| disk.fault(stuck));
        restart(self.world, self.store).await;
        let mut found = files(self.world, self.store, "out");
        found.sort_unstable();
        expect(
            &self.stage,
            "a store removes only its temporary files",
            found,
            names.map(str::to_owned).into(),
        );
        self.write(0, [0]).await;
    }

    /// Commits, and once more after an error. Returns whether that has succeeded.
    async fn try_commit(&self, number: u32) -> bool {
        let is_confirmed =
            self.call(self.commit(number)).await.is_ok() || self.call(self.commit(number)).await.is_ok();
        if is_confirmed {
            self.expect_output(number);
        }
        is_confirmed
    }

    /// Lets the `n`th operation fail. Returns whether there were as many.
    async fn fail_once(&self, fault: Fault, n: u64) -> bool {
        clear(self.world, self.store);
        let has_failed = fail_nth(self.world, self.store, fault, n);
        restart(self.world, self.store).await;
        // A late copy of the first piece is among them. The reducer does not see its error, and continues.
        for index in [0, 1, 0, 2] {
            if self.call(self.piece(0, index)).await.is_err_and(|why| why.contains(EIO)) {
                let names = files(self.world, self.store, "out");
                expect(&self.stage, "a failed write frees the space of its attempt", names, vec![]);
            }
        }
        let mut number = 0;
        if !self.try_commit(number).await {
            number = 1;
            self.write(number, 0..PIECES).await;
            expect(&self.stage, "one error fails at most one attempt", self.try_commit(number).await, true);
        }
        restart(self.world, self.store).await;
        expect(&self.stage, "a commit can be repeated after a restart", self.try_commit(number).await, true);
        has_failed()
    }
}
