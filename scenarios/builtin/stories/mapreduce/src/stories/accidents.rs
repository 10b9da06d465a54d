//! A user removes or changes a file of a running job. If it is an output or an intermediate file, the job must repeat
//! the task that wrote it. If it is an input, the job must stop and name it.

use std::cell::Cell;
use std::io;
use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::message::Task;
use stormglass_mapreduce::spec::{Ghost, Observation};
use stormglass_mapreduce::store;
use stormglass_sim::fs::{Calm, Disk, OpenOptions};
use stormglass_sim::time::sleep;

use super::checks::is_map_output;
use super::cluster::{Cluster, put_files};
use super::reference::File;
use super::setup::{Setup, between};

/// The kind of file that a user touches.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Accident {
    Output,
    MapOutput,
    Input,
}

/// What happens to an output or an intermediate file.
#[derive(Clone, Copy, Debug)]
enum Damage {
    Removed,
    Emptied,
    Cut,
    Overwritten,
}

pub(super) fn story() -> Story {
    let claim =
        "A job whose files are removed or changed has the right output, or stops with the name of an input";
    Story::new("mapreduce/accidents", claim, run)
        .sometimes("a lost output was written again")
        .sometimes("a completed map became void")
        .sometimes("a changed input stopped the job")
}

async fn run(stage: Stage) {
    let accident =
        stage.setting("accident", [Accident::Output, Accident::Output, Accident::MapOutput, Accident::Input]);
    let mut setup = Setup::new(&stage, 4);
    (setup.split, setup.costs) = (100, between(10, 200));
    (setup.checkpoint, setup.has_versions) = (true, true);
    let input = setup.files[setup.files.len() - 1].clone();
    let cluster = Cluster::new(&stage, setup);
    sleep(Duration::from_millis(stage.world().stream("accidents").below(400))).await;
    cluster.cause(accident, &input);
    cluster.finish(Duration::from_secs(120)).await;
}

impl Cluster {
    /// Replaces `input` now, or damages an output or an intermediate file once it exists. Does nothing after the last
    /// task has completed, because no job can notice a change that follows its final check.
    pub(super) fn cause(&self, accident: Accident, input: &File) {
        if !self.stage.fault_enabled("accident") {
            return;
        }
        match accident {
            Accident::Output => self.damage_output(),
            Accident::MapOutput => self.damage_map_output(),
            Accident::Input if self.probe.ghost(has_tasks_left) == Some(true) => self.replace_input(input),
            Accident::Input => {}
        }
    }

    fn draw_damage(&self) -> Damage {
        use Damage::*;
        self.stage.setting("damage", [Removed, Emptied, Cut, Overwritten, Overwritten])
    }

    /// Calls `act` after every step while the job has tasks left, until it returns `true`.
    fn act_once(&self, act: impl Fn() -> bool + 'static) {
        let (probe, has_acted) = (self.probe.clone(), Cell::new(false));
        self.stage.watch(move || {
            if !has_acted.get() && probe.ghost(has_tasks_left) == Some(true) {
                has_acted.set(act());
            }
            Ok(())
        });
    }

    fn damage_output(&self) {
        let (world, node, probe, damage) =
            (self.stage.world(), self.store, self.probe.clone(), self.draw_damage());
        let moment = world.stream("accidents").below(60) as usize;
        self.act_once(move || {
            // All outputs are damaged once a drawn number of them exists, as by `rm out/*`.
            let existing = probe.ghost(|ghost| {
                let visible: Vec<u32> =
                    (0..ghost.reduces()).filter(|reduce| ghost.visible(*reduce).is_some()).collect();
                (visible.len() > moment % ghost.reduces().max(1) as usize).then_some(visible)
            });
            let Some(existing) = existing.flatten() else { return false };
            for reduce in existing {
                probe.observe(|| Observation::Damaging { reduce });
                // The user's command fails if the disk does.
                _ = world.disk(node, |disk| damage.apply(disk, &format!("out/{}", store::name(reduce))));
            }
            true
        });
    }

    fn damage_map_output(&self) {
        let (world, workers, probe, damage) =
            (self.stage.world(), self.workers.clone(), self.probe.clone(), self.draw_damage());
        let first = world.stream("accidents").below(workers.len() as u64) as usize;
        self.act_once(move || {
            let has_winner = probe.ghost(|ghost| ghost.winners().next().is_some()) == Some(true);
            has_winner
                && workers.iter().cycle().skip(first).take(workers.len()).any(|worker| {
                    world.disk(*worker, |disk| {
                        let files = disk.read_dir("worker", &mut Calm).unwrap_or_default();
                        let output = files.iter().find(|file| is_map_output(&file.name));
                        output
                            .is_some_and(|file| damage.apply(disk, &format!("worker/{}", file.name)).is_ok())
                    })
                })
        });
    }

    /// Replaces every copy of an input by different content that is at least as long. The story `input_shrinks` tests a
    /// shorter input.
    fn replace_input(&self, (path, content): &File) {
        let world = self.stage.world();
        let mut replacement = content.to_ascii_uppercase();
        replacement.extend(self.stage.setting("added to the input", ["", "", "sea\n"]).bytes());
        let is_renamed = self.stage.setting("input is renamed over", [true, false]);
        self.probe.observe(|| Observation::InputReplaced);
        self.seen.changed_input.replace(Some(path.clone()));
        for &node in self.workers.iter().chain([&self.store]) {
            if is_renamed {
                // Tasks that have the file open keep the old content. Some nodes have no copy.
                _ = world.disk(node, |disk| disk.remove_file(path, &mut Calm));
            }
            put_files(world, node, &[(path.clone(), replacement.clone())]);
        }
    }
}

fn has_tasks_left(ghost: &Ghost) -> bool {
    (0..ghost.reduces().max(1)).any(|reduce| ghost.winner(Task::Reduce(reduce)).is_none())
}

impl Damage {
    fn apply(self, disk: &mut Disk, path: &str) -> io::Result<()> {
        let content = disk.content(path)?;
        let last = content.len().saturating_sub(1) as u64;
        let handle = disk.open(path, OpenOptions::new().write(true), &mut Calm)?;
        let done = match self {
            Damage::Removed => disk.remove_file(path, &mut Calm),
            Damage::Emptied => disk.set_len(handle, 0, &mut Calm),
            Damage::Cut => disk.set_len(handle, last, &mut Calm),
            // The last byte is never part of a length field, so a file of sorted records can still be parsed.
            Damage::Overwritten => disk.write_all_at(handle, b"?", last, &mut Calm),
        };
        disk.close(handle);
        done
    }
}
