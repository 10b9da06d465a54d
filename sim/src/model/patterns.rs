//! Searches for any of several byte strings in data that comes in pieces.

use memchr::memmem::Finder;

pub(crate) struct Patterns(Vec<Finder<'static>>);

impl Patterns {
    pub(crate) fn new(patterns: &[Vec<u8>]) -> Patterns {
        Patterns(patterns.iter().filter(|it| !it.is_empty()).map(|it| Finder::new(it).into_owned()).collect())
    }

    /// Returns the position in `data` at which the first match ends. It may begin in the preceding bytes, `before`.
    pub(crate) fn end_in(&self, before: &[u8], data: &[u8]) -> Option<usize> {
        let end = |finder: &Finder<'_>| {
            let length = finder.needle().len();
            let lead = &before[before.len().saturating_sub(length - 1)..];
            let seam = [lead, &data[..data.len().min(length - 1)]].concat();
            let across = finder.find(&seam).map(|at| at + length - lead.len());
            across.or_else(|| finder.find(data).map(|at| at + length))
        };
        self.0.iter().filter_map(end).min()
    }

    pub(crate) fn longest(&self) -> usize {
        self.0.iter().map(|it| it.needle().len()).max().unwrap_or(0)
    }
}
