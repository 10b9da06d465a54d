//! A stable sort whose algorithm is compiled only once.
//!
//! The standard library compiles several kilobytes of code for each closure that it sorts by. This
//! sort orders indices through a function pointer instead, and then moves the elements. Most lists of
//! operations are sorted already, and those are recognised without any indirect call.

use std::cmp::Ordering;

/// A slice sort that trades speed for a smaller binary. Hot loops should use the standard sort.
pub trait Sort<T> {
    /// Has the same effect as `sort`.
    fn order(&mut self)
    where
        T: Ord;

    /// Has the same effect as `sort_by_key`.
    fn order_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> Sort<T> for [T] {
    fn order(&mut self)
    where
        T: Ord,
    {
        order_by(self, T::cmp);
    }

    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        order_by(self, |one, other| key(one).cmp(&key(other)));
    }
}

fn order_by<T>(items: &mut [T], mut compare: impl FnMut(&T, &T) -> Ordering) {
    let mut compare = |one: usize, other: usize| compare(&items[one], &items[other]);
    for index in 1..items.len() {
        if compare(index - 1, index).is_gt() {
            let order = sorted_indices(items.len(), &mut compare);
            return permute(order, &mut |one, other| items.swap(one, other));
        }
    }
}

#[inline(never)]
fn sorted_indices(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut indices = Vec::from_iter(0..len);
    indices.sort_by(|one, other| compare(*one, *other));
    indices
}

/// Swaps elements until the one that was at `order[i]` is at `i`.
#[inline(never)]
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut index = start;
        while order[index] != start {
            swap(index, order[index]);
            index = std::mem::replace(&mut order[index], index);
        }
        order[index] = index;
    }
}

/// Builds B-trees with little generated code.
pub trait CollectByInsert: Iterator + Sized {
    /// Like `collect`, but inserts the items one by one. Collecting into a `BTreeMap` or `BTreeSet`
    /// compiles a separate sorting algorithm for almost every call, which slows the build down.
    fn collect_by_insert<C: Default + Extend<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> CollectByInsert for I {}

#[cfg(test)]
mod tests {
    use super::Sort;

    proptest::proptest! {
        #[test]
        fn it_agrees_with_the_stable_sort_of_std(mut numbers: Vec<u8>) {
            let mut expected = numbers.clone();
            expected.sort_by_key(|number| number % 8);
            numbers.order_by_key(|number| number % 8);
            assert_eq!(numbers, expected);
            expected.sort();
            numbers.order();
            assert_eq!(numbers, expected);
        }
    }
}
