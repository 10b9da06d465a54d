//! What an operator does to the log of a server by mistake, while the server is down.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use stormglass_harness::Stage;
use stormglass_raft::message::ServerId;
use stormglass_raft::server::Config;
use stormglass_raft::spec::Observation;
use stormglass_sim::chance::Stream;
use stormglass_sim::fs::{Calm, Disk, OpenOptions};
use stormglass_sim::{node, reachable};

/// The segments of a log with their contents, the oldest first.
type Segments = BTreeMap<PathBuf, Vec<u8>>;

/// A kind of mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// All segments are emptied, as by an operator who truncates log files to free disk space.
    Emptied,
    /// The newest segment is cut at any length.
    Cut,
    /// The newest segment is deleted.
    Removed,
    /// The segments are replaced by their copies from the previous start.
    Restored,
}

/// Damages the log of one server of a cluster, once, at a restart. With a second damaged server, the cluster might lack
/// the majority that it needs to replace them.
pub struct Accident {
    stage: Stage,
    mistake: Mistake,
    victim: Cell<Option<ServerId>>,
    backups: RefCell<BTreeMap<ServerId, Segments>>,
}

impl Accident {
    /// Plans an accident. It causes no restart itself, and so happens only if a server starts, as after a crash in the
    /// storm.
    pub fn new(stage: &Stage, mistake: Mistake) -> Accident {
        Accident { stage: stage.clone(), mistake, victim: Cell::new(None), backups: RefCell::default() }
    }

    pub(super) fn has_hit(&self, id: ServerId) -> bool {
        self.victim.get() == Some(id)
    }

    /// May damage the log of the server that is about to start on this node.
    pub(super) fn before_start<S>(&self, config: &Config<S>) {
        let (world, id) = (self.stage.world(), config.protocol.id);
        let Some(node) = world.id(&node::name()).filter(|_| self.victim.get().is_none()) else { return };
        let directory = Path::new("/").join(&config.storage.directory);
        let Ok(before) = world.disk(node, |disk| segments(disk, &directory)) else { return };
        let backup = self.backups.borrow_mut().insert(id, before.clone());
        // After a power loss the watermark may lag anywhere in the newest segment, so the server could not notice a
        // cut. A watermark that is not yet durable was written after the last power loss, and is therefore exact.
        let watermark = world.disk(node, |disk| disk.is_durable(directory.join("stormglass-watermark")));
        let Ok(is_stale) = watermark else { return };
        let draw = world.stream("accident");
        let Some(after) = self.damage(before.clone(), backup, is_stale, draw) else { return };
        if draw.below(2) == 0 || !self.stage.fault_enabled("accident") {
            return;
        }
        reachable!("raft: an operator damages a log");
        self.victim.set(Some(id));
        config.probe.observe(|| Observation::Damaged { server: id });
        world.note_on(node, &format!("an operator damages its log: {:?}", self.mistake));
        // Faults of the disk may end the accident early, which leaves another kind of damage.
        _ = world.disk(node, |disk| replace(disk, &before, &after));
    }

    /// Returns the segments after the mistake, or `None` if the mistake is impossible or undetectable at this start.
    fn damage(
        &self,
        mut log: Segments,
        backup: Option<Segments>,
        is_stale: bool,
        draw: Stream,
    ) -> Option<Segments> {
        let mut newest = log.last_entry()?;
        match self.mistake {
            Mistake::Emptied => log.values_mut().for_each(Vec::clear),
            Mistake::Removed => drop(newest.remove()),
            Mistake::Cut | Mistake::Restored if is_stale => return None,
            Mistake::Cut => {
                let length = draw.below(newest.get().len() as u64 + 1);
                newest.get_mut().truncate(length as usize);
            }
            Mistake::Restored => log = backup?,
        }
        Some(log)
    }
}

fn segments(disk: &mut Disk, directory: &Path) -> io::Result<Segments> {
    let entries = disk.read_dir(directory, &mut Calm)?;
    let paths = entries.iter().filter(|it| it.name.starts_with("log-")).map(|it| directory.join(&it.name));
    paths.map(|path| Ok((path.clone(), disk.content(path)?))).collect()
}

fn replace(disk: &mut Disk, before: &Segments, after: &Segments) -> io::Result<()> {
    for path in before.keys().filter(|path| !after.contains_key(*path)) {
        disk.remove_file(path, &mut Calm)?;
    }
    for (path, content) in after {
        let file = disk.open(path, OpenOptions::new().write(true).create(true), &mut Calm)?;
        // Do not rewrite unchanged bytes. They would be unsynced again, and a power loss could destroy them after the
        // server has started.
        let is_prefix = before.get(path).is_some_and(|old| old.starts_with(content));
        let written = if is_prefix { Ok(()) } else { disk.write_all_at(file, content, 0, &mut Calm) };
        let result = written.and_then(|()| disk.set_len(file, content.len() as u64, &mut Calm));
        disk.close(file);
        result?;
    }
    Ok(())
}
