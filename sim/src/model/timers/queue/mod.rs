//! The event queue, ordered by time and then by insertion.
//!
//! A small queue is a sorted list, a larger one a calendar queue: time is divided into ticks of about two
//! milliseconds. The entries of the current tick are sorted. Those of the following second are unsorted, in
//! one page per tick, and are sorted when their tick begins. Later ones are in a heap. So the cost of an
//! insertion does not depend on the number of pending entries, and a timer that is cancelled before its tick,
//! like most timeouts, is never sorted.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::planned::{Entry, Planned};

/// The maximum length of the list. The calendar turns back into a list at a quarter of this.
const FEW: usize = 8;
/// The length of a tick is 2²¹ ns.
const SHIFT: u32 = 21;
/// The number of pages, one per tick. Together they cover about a second.
const PAGES: usize = 512;
/// The maximum size of a page that is searched for a cancelled event.
const SEARCHED: usize = 16;

pub(crate) struct Queue {
    /// Whether all entries are in `sorted`, because there are few.
    is_list: bool,
    /// The current tick. Entries for it or for earlier times are in `sorted` and `late`.
    tick: u64,
    /// All entries of the list, or those that were on the page of the current tick when it began. The next one is
    /// the last.
    sorted: Vec<Entry>,
    /// The entries planned for the current tick since it began.
    late: BinaryHeap<Reverse<Entry>>,
    /// The pages of the following ticks, each at its number modulo [`PAGES`]. Created at the first use.
    pages: Option<Box<[Vec<Entry>; PAGES]>>,
    /// The memory of pages whose tick is over. The next page that needs some takes the latest, which is still in the cache.
    unused: Vec<Vec<Entry>>,
    /// One bit per page: whether it has entries.
    marks: [u64; PAGES / 64],
    /// The entries that were beyond the last page when they were planned.
    far: BinaryHeap<Reverse<Entry>>,
    /// The number of entries planned so far.
    sequence: u64,
    /// The number of entries removed so far.
    removed: u64,
    /// The number of entries whose event was cancelled.
    stale: usize,
}

impl Queue {
    pub(crate) const fn new() -> Queue {
        Queue {
            is_list: true,
            tick: 0,
            sorted: Vec::new(),
            late: BinaryHeap::new(),
            pages: None,
            unused: Vec::new(),
            marks: [0; PAGES / 64],
            far: BinaryHeap::new(),
            sequence: 0,
            removed: 0,
            stale: 0,
        }
    }

    pub(crate) fn clear(&mut self) {
        self.sorted.clear();
        self.late.clear();
        self.far.clear();
        empty_pages(&mut self.pages, &mut self.marks, Vec::clear);
        (self.tick, self.sequence, self.removed, self.stale) = (0, 0, 0, 0);
        self.is_list = true;
    }

    #[inline(always)]
    pub(crate) fn push(&mut self, at: u64, planned: Planned) {
        self.sequence += 1;
        let entry = Entry { at, sequence: self.sequence, planned };
        if self.is_list {
            return self.insert(entry);
        }
        let tick = at >> SHIFT;
        match &mut self.pages {
            Some(pages) if is_on_page(tick, self.tick) && has_room(&pages[tick as usize % PAGES]) => {
                push_on_page(pages, &mut self.marks, entry);
            }
            _ => self.push_anywhere(at, entry.sequence, planned),
        }
    }

    /// Adds an entry to the list, after those for the same time.
    #[inline(always)]
    fn insert(&mut self, entry: Entry) {
        self.sorted.push(entry);
        let mut unsorted = &mut self.sorted[..];
        while let [.., before, last] = unsorted
            && before.at <= entry.at
        {
            (*before, *last) = (entry, *before);
            unsorted = unsorted.split_last_mut().map_or(&mut [], |(_, rest)| rest);
        }
        if self.sorted.len() > FEW {
            self.leave_list();
        }
    }

    /// Returns all entries, in any order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Planned> {
        let heaps = self.late.iter().chain(&self.far).map(|Reverse(entry)| entry);
        let pages = self.pages.iter().flat_map(|pages| pages.iter().flatten());
        self.sorted.iter().chain(heaps).chain(pages).map(|entry| entry.planned)
    }

    fn len(&self) -> usize {
        (self.sequence - self.removed) as usize
    }

    /// Sets the counters to `length` entries, of which none is stale.
    fn recount(&mut self, length: usize) {
        (self.removed, self.stale) = (self.sequence - length as u64, 0);
    }

    /// Moves all entries but those of the first tick from the list to the pages.
    #[cold]
    fn leave_list(&mut self) {
        self.is_list = false;
        self.tick = self.sorted.last().map_or(0, |next| next.at >> SHIFT);
        let later = self.sorted.partition_point(|entry| entry.at >> SHIFT > self.tick);
        for place in 0..later {
            let Entry { at, sequence, planned } = self.sorted[place];
            self.push_anywhere(at, sequence, planned);
        }
        self.sorted.drain(..later);
    }

    /// Moves all entries to the list, because few are left.
    #[cold]
    fn return_to_list(&mut self, is_stale: &impl Fn(Planned) -> bool) {
        self.is_list = true;
        self.sorted.extend(self.far.drain().map(|Reverse(entry)| entry));
        empty_pages(&mut self.pages, &mut self.marks, |page| self.sorted.append(page));
        self.sorted.retain(|entry| !is_stale(entry.planned));
        self.sorted.sort_unstable_by(|a, b| b.cmp(a));
        self.recount(self.sorted.len());
    }

    /// Adds an entry whose page is full or whose tick has no page. Separate arguments are passed in registers, while an
    /// `Entry` would go through the stack.
    #[inline(never)]
    fn push_anywhere(&mut self, at: u64, sequence: u64, planned: Planned) {
        let (tick, entry) = (at >> SHIFT, Entry { at, sequence, planned });
        if is_on_page(tick, self.tick) {
            let pages = self.pages.get_or_insert_with(|| Box::new([const { Vec::new() }; PAGES]));
            let page = &mut pages[tick as usize % PAGES];
            if page.capacity() == 0 {
                *page = self.unused.pop().unwrap_or_else(|| Vec::with_capacity(FEW));
            }
            push_on_page(pages, &mut self.marks, entry);
        } else if tick <= self.tick {
            self.late.push(Reverse(entry));
        } else {
            self.far.push(Reverse(entry));
        }
    }

    /// Removes the next entry. Entries for which `is_stale` is true may be skipped.
    #[inline(always)]
    pub(crate) fn pop(&mut self, is_stale: impl Fn(Planned) -> bool) -> Option<(u64, Planned)> {
        if self.late.is_empty()
            && let Some(Entry { at, planned, .. }) = self.sorted.pop()
        {
            self.removed += 1;
            return Some((at, planned));
        }
        self.pop_any(is_stale)
    }

    #[inline(never)]
    fn pop_any(&mut self, is_stale: impl Fn(Planned) -> bool) -> Option<(u64, Planned)> {
        loop {
            let next = match self.late.peek() {
                Some(Reverse(late)) if self.sorted.last().is_none_or(|sorted| late < sorted) => {
                    self.late.pop().map(|Reverse(late)| late)
                }
                _ => self.sorted.pop(),
            };
            if let Some(Entry { at, planned, .. }) = next {
                self.removed += 1;
                return Some((at, planned));
            }
            self.turn(&is_stale)?;
        }
    }

    /// Removes the next entry if its time is not after `latest`.
    pub(crate) fn pop_until(
        &mut self,
        latest: u64,
        is_stale: impl Fn(Planned) -> bool,
    ) -> Option<(u64, Planned)> {
        loop {
            let late = self.late.peek().map(|Reverse(entry)| entry);
            match self.sorted.last().into_iter().chain(late).min() {
                Some(entry) if entry.at > latest => return None,
                Some(_) => return self.pop(is_stale),
                None => self.turn(&is_stale)?,
            }
        }
    }

    /// Returns whether an event of the current tick is due by a time. It may have been cancelled.
    #[cfg(has_kernel)]
    pub(crate) fn may_have_event_by(&self, latest: u64) -> bool {
        let late = self.late.peek().map(|Reverse(entry)| entry);
        self.sorted.last().into_iter().chain(late).any(|entry| entry.at <= latest)
    }

    /// Advances to the next tick with entries; `None` if there is none.
    fn turn(&mut self, is_stale: &impl Fn(Planned) -> bool) -> Option<()> {
        if self.is_list {
            return None;
        }
        if self.len() <= FEW / 4 {
            self.return_to_list(is_stale);
            return (self.len() > 0).then_some(());
        }
        let ahead = self.next_mark();
        let beyond = self.far.peek().map(|Reverse(entry)| entry.at >> SHIFT);
        self.tick = match (ahead, beyond) {
            (Some(ahead), Some(beyond)) => ahead.min(beyond),
            (ahead, beyond) => ahead.or(beyond)?,
        };
        if ahead == Some(self.tick) {
            let page = self.tick as usize % PAGES;
            self.marks[page / 64] &= !(1 << (page % 64));
            if let Some(pages) = &mut self.pages {
                let emptied = std::mem::replace(&mut self.sorted, std::mem::take(&mut pages[page]));
                self.unused.push(emptied);
            }
            if self.stale > 0 {
                let before = self.sorted.len();
                self.sorted.retain(|entry| !is_stale(entry.planned));
                let left_out = before - self.sorted.len();
                self.stale = self.stale.saturating_sub(left_out);
                self.removed += left_out as u64;
            }
            self.sorted.sort_unstable_by(|a, b| b.cmp(a));
        }
        while self.far.peek().is_some_and(|Reverse(entry)| entry.at >> SHIFT == self.tick) {
            self.late.extend(self.far.pop());
        }
        Some(())
    }

    /// Returns the next tick whose page has entries.
    fn next_mark(&self) -> Option<u64> {
        let mut tick = self.tick + 1;
        // The word with the first page is read twice: first from that page on, and at the end up to it.
        for _ in 0..=PAGES / 64 {
            let marks = self.marks[tick as usize % PAGES / 64] >> (tick % 64);
            if marks != 0 {
                return Some(tick + u64::from(marks.trailing_zeros()));
            }
            tick += 64 - tick % 64;
        }
        None
    }

    /// Records that a stale entry was removed and skipped.
    #[inline]
    pub(crate) fn skipped(&mut self) {
        self.stale = self.stale.saturating_sub(1);
    }

    /// Removes the entry of a cancelled event. If it is not found quickly, it stays and is stale. When most
    /// entries are stale, they are removed, so that timeouts which are always cancelled do not use memory.
    #[inline]
    pub(crate) fn cancel(&mut self, at: u64, planned: Planned, is_stale: impl Fn(Planned) -> bool) {
        if self.is_list
            && let Some(place) = self.sorted.iter().position(|entry| entry.planned == planned)
        {
            // With so few entries, a loop is faster than `remove`.
            (place + 1..self.sorted.len()).for_each(|next| self.sorted.swap(next - 1, next));
            self.sorted.pop();
            self.removed += 1;
            return;
        }
        let tick = at >> SHIFT;
        if let Some(pages) = &mut self.pages
            && is_on_page(tick, self.tick)
        {
            let page = &mut pages[tick as usize % PAGES];
            let place = page.iter().take(SEARCHED).position(|entry| entry.planned == planned);
            if let Some(place) = place {
                page.swap_remove(place);
                self.removed += 1;
                if page.is_empty() {
                    self.marks[tick as usize % PAGES / 64] &= !(1 << (tick % 64));
                }
                return;
            }
        }
        self.stale += 1;
        if self.stale > 1024 && self.stale * 2 > self.len() {
            self.sweep(is_stale);
        }
    }

    #[cold]
    fn sweep(&mut self, is_stale: impl Fn(Planned) -> bool) {
        self.sorted.retain(|entry| !is_stale(entry.planned));
        self.late.retain(|Reverse(entry)| !is_stale(entry.planned));
        self.far.retain(|Reverse(entry)| !is_stale(entry.planned));
        let mut pages = 0;
        for page in self.pages.iter_mut().flat_map(|pages| pages.iter_mut()) {
            page.retain(|entry| !is_stale(entry.planned));
            pages += page.len();
        }
        self.recount(self.sorted.len() + self.late.len() + self.far.len() + pages);
    }
}

/// Returns whether a tick has a page while `current` is the current one.
#[inline(always)]
fn is_on_page(tick: u64, current: u64) -> bool {
    tick.wrapping_sub(current + 1) < PAGES as u64 - 1
}

#[inline(always)]
fn has_room(page: &Vec<Entry>) -> bool {
    page.len() != page.capacity()
}

/// Adds an entry to the page of its tick, and marks the page.
#[inline(always)]
fn push_on_page(pages: &mut [Vec<Entry>; PAGES], marks: &mut [u64; PAGES / 64], entry: Entry) {
    let page = (entry.at >> SHIFT) as usize % PAGES;
    pages[page].push(entry);
    if pages[page].len() == 1 {
        marks[page / 64] |= 1 << (page % 64);
    }
}

/// Calls `empty` with each page that has entries, and removes its mark.
fn empty_pages(
    pages: &mut Option<Box<[Vec<Entry>; PAGES]>>,
    marks: &mut [u64; PAGES / 64],
    mut empty: impl FnMut(&mut Vec<Entry>),
) {
    let Some(pages) = pages else { return };
    for (word, marks) in marks.iter_mut().enumerate() {
        while *marks != 0 {
            empty(&mut pages[word * 64 + marks.trailing_zeros() as usize]);
            *marks &= *marks - 1;
        }
    }
}
