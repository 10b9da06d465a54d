//! The names of mapped files in `/proc/PID/maps`. Linux has those of the real files, which may be recorded copies or lie in
//! the cache of images.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use crate::inputs::encoding::decode;

/// The files of the lower layer that each address space has mapped, the latest last.
#[derive(Default)]
pub(in crate::linux::kernel::fs) struct Origins(RefCell<BTreeMap<u64, Vec<Origin>>>);

#[derive(Clone)]
struct Origin {
    addresses: Range<u64>,
    path: Rc<str>,
}

impl Origins {
    pub(super) fn add(&self, space: u64, addresses: Range<u64>, path: Rc<str>) {
        let mut spaces = self.0.borrow_mut();
        let all = spaces.entry(space).or_default();
        all.retain(|old| old.addresses.start < addresses.start || addresses.end < old.addresses.end);
        all.push(Origin { addresses, path });
    }

    pub(in crate::linux::kernel::fs) fn copy(&self, from: u64, to: u64) {
        let all = self.0.borrow().get(&from).cloned();
        self.0.borrow_mut().extend(all.map(|all| (to, all)));
    }

    pub(in crate::linux::kernel::fs) fn end(&self, space: u64) {
        self.0.borrow_mut().remove(&space);
    }

    /// Replaces the paths in the text of `maps` by those of the node.
    pub(in crate::linux::kernel::fs) fn rename(&self, space: u64, maps: &[u8]) -> Vec<u8> {
        let spaces = self.0.borrow();
        let path_of = |line: &str| {
            let start = u64::from_str_radix(line.split_once('-')?.0, 16).ok()?;
            spaces.get(&space)?.iter().rfind(|it| it.addresses.contains(&start)).map(|it| decode(&it.path))
        };
        let rename = |line: &str| match line.split_once('/') {
            Some((head, _)) => [head.as_bytes(), &path_of(line).unwrap_or_default(), b"\n"].concat(),
            None => line.into(),
        };
        String::from_utf8_lossy(maps).split_inclusive('\n').flat_map(rename).collect()
    }
}
