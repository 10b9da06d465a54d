//! Process crashes, power losses, and replacement of the disk.

use super::device::Disk;
use super::draw::{Draw, happens};
use super::losses::Before;
use super::pages::to_usize;
use super::tree::{Ino, Tree};
use super::write_back_errors::WriteBackErrors;
use crate::model::random::{DiskDetail, Ratio};

/// The unsynced changes that a power loss destroys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PowerLoss {
    /// Random: everything survives in 1 of 8 cases (the calm outcome), nothing unsynced survives in 3, and 4
    /// are [`Mixed`](PowerLoss::Mixed).
    #[default]
    Drawn,
    /// Everything written survives.
    KeepAll,
    /// Nothing unsynced survives.
    LoseAll,
    /// Each unsynced block, length and directory change survives or not, independently. In place of
    /// a lost block or length, any of its earlier unsynced versions may survive. On ext4, metadata
    /// changes are ordered, so a random prefix of them survives.
    Mixed,
}

/// An ongoing power loss.
pub(super) struct Outage<'a> {
    how: PowerLoss,
    lost_rate: Ratio,
    draw: &'a mut dyn Draw,
    lost: u64,
}

impl Outage<'_> {
    pub(super) fn loses(&mut self, kind: DiskDetail) -> bool {
        let lost = match self.how {
            PowerLoss::KeepAll => false,
            PowerLoss::LoseAll => true,
            PowerLoss::Drawn | PowerLoss::Mixed => happens(self.draw, kind.name(), self.lost_rate),
        };
        self.lost += u64::from(lost);
        lost
    }

    /// Returns whether earlier unsynced versions can survive.
    pub(super) fn keeps_earlier(&self) -> bool {
        self.how == PowerLoss::Mixed && self.lost_rate != Ratio::ONE
    }

    /// Returns which of `count` earlier versions survives in place of a lost one. The calm value is none.
    pub(super) fn earlier(&mut self, kind: DiskDetail, count: usize) -> Option<usize> {
        if count == 0 || !self.keeps_earlier() {
            return None;
        }
        to_usize(self.draw.below(kind.name(), count as u64 + 1)).checked_sub(1)
    }
}

impl Disk {
    /// Ends the process that uses the disk. All handles become invalid. Everything written stays in the page
    /// cache. Each operation that is unfinished at `now` has either taken effect or not; a write may end
    /// between two blocks.
    pub fn process_crash(&mut self, now: u64, draw: &mut dyn Draw) {
        self.interrupt_unfinished(now, draw);
        for open in std::mem::take(&mut self.handles).into_values() {
            self.release(open.ino);
        }
        self.remount();
        self.recorder.incident("process_crash", 0);
    }

    /// Cuts the power: ends the process, empties the page cache, and destroys part of the unsynced changes.
    pub fn power_loss(&mut self, how: PowerLoss, now: u64, draw: &mut dyn Draw) {
        self.interrupt_unfinished(now, draw);
        let how = match how {
            PowerLoss::Drawn => match draw.below(DiskDetail::PowerLoss.name(), 8) {
                0 => PowerLoss::KeepAll,
                1..=3 => PowerLoss::LoseAll,
                _ => PowerLoss::Mixed,
            },
            decided => decided,
        };
        let mut outage = Outage { how, lost_rate: self.config.unsynced_lost, draw, lost: 0 };
        let before = self.recorder.is_detailed.then(|| Before::of(&self.tree));
        let intact = self.write_log.as_ref().map(|log| log.intact(&self.tree));
        self.handles.clear();
        if self.ext4.is_some() {
            self.recover_journal(&mut outage);
        } else {
            self.journal.power_loss(&mut self.tree, || !outage.loses(DiskDetail::DirectoryChangeLost));
        }
        self.tree.restart();
        let files = self.files();
        let torn = self.torn_block(&files, &mut outage);
        let sector = self.config.sector_size as usize;
        for ino in files {
            let Ok(pages) = self.tree.file_mut(ino) else { continue };
            let torn = torn.filter(|(file, _)| *file == ino).map(|(_, index)| index);
            let committed = pages.platter_len();
            pages.power_loss(torn, sector, &mut outage);
            if self.ext4.is_some() {
                pages.end_at_last_block(committed);
            }
            pages.reallocate();
        }
        self.account_all();
        self.write_back_errors = WriteBackErrors::default();
        if let Some((log, intact)) = self.write_log.as_ref().zip(intact) {
            log.compare(intact, &self.tree);
        }
        let lost = outage.lost;
        if lost > 0 {
            self.rely_on(self.needed_model());
        }
        if let Some(losses) =
            before.map(|before| before.losses(&self.tree)).filter(|losses| !losses.is_empty())
        {
            self.recorder.detail(|| losses.join("\n"));
        }
        self.recorder.incident("power_loss", lost);
    }

    /// Returns the block that is torn, if any. Blocks are only torn in a mixed loss.
    fn torn_block(&self, files: &[Ino], outage: &mut Outage<'_>) -> Option<(Ino, u64)> {
        let tearable = self.config.sector_size < self.config.block_size && outage.how == PowerLoss::Mixed;
        if !tearable {
            return None;
        }
        // On ext4 only an overwritten block can be torn, because a new block becomes part of its
        // file only after it has been written completely.
        let can_tear = |&(ino, index): &(Ino, u64)| {
            self.ext4.is_none() || self.tree.file(ino).is_ok_and(|pages| pages.platter.contains_key(&index))
        };
        let dirty = || {
            let blocks = |ino: &Ino| self.tree.file(*ino).map(|pages| (*ino, pages)).ok();
            files
                .iter()
                .filter_map(blocks)
                .flat_map(|(ino, pages)| pages.dirty_data().map(move |index| (ino, index)))
                .filter(can_tear)
        };
        let count = dirty().count() as u64;
        if count == 0 || !happens(outage.draw, DiskDetail::BlockTorn.name(), self.config.torn) {
            return None;
        }
        dirty().nth(to_usize(outage.draw.below(DiskDetail::TornBlock.name(), count)))
    }

    /// Replaces the disk by an empty one with the same configuration and faults. All handles become invalid.
    pub fn wipe(&mut self) {
        let changes = self.tree.changes + 1;
        self.tree = Tree::new();
        self.tree.changes = changes;
        self.journal.clear();
        self.ext4.iter_mut().for_each(|ext4| _ = ext4.take());
        self.handles.clear();
        self.unopened.clear();
        self.host_copies.clear();
        self.unfinished.clear();
        self.account_all();
        self.write_back_errors = WriteBackErrors::default();
        self.recorder.incident("wipe", 0);
    }
}
