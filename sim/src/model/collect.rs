//! An alternative to `Iterator::collect` that compiles faster.

/// Builds B-trees with little generated code.
pub(crate) trait CollectByInsert: Iterator + Sized {
    /// Like `collect`, but inserts the items one by one. Collecting into a `BTreeMap` or `BTreeSet`
    /// compiles a separate sorting algorithm for almost every call, which slows the build down.
    fn collect_by_insert<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> CollectByInsert for I {}
