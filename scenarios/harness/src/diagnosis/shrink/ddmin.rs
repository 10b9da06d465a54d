//! Delta debugging: finds the necessary part of a list.

/// A callback that gets the number of candidate lists and a function that builds the `n`th of them. It returns the
/// index of the first list with which the run still fails.
pub(super) type FindFirst<'a, T, E> =
    dyn FnMut(usize, &dyn Fn(usize) -> Vec<T>) -> Result<Option<usize>, E> + 'a;

/// Returns for each of the remaining items whether it still occurs in the run.
pub(super) type StillPresent<'a, T, E> = dyn FnMut(&[T]) -> Result<Vec<bool>, E> + 'a;

/// Above this number of items, one run is spent on finding those that no longer occur.
const MIN_ITEMS_TO_CHECK: usize = 100;

/// Returns a part of `items` that still fails, and from which no single item can be removed. All items
/// together must fail (after Zeller & Hildebrandt, "Simplifying and isolating failure-inducing input", TSE
/// 2002, without the step that tests subsets, since removing large pieces first is faster here).
pub(super) fn ddmin<T: Clone, E>(
    mut items: Vec<T>,
    first_failing: &mut FindFirst<'_, T, E>,
    present: &mut StillPresent<'_, T, E>,
) -> Result<Vec<T>, E> {
    // Try to remove each piece of this size, from left to right, and then halve the size.
    let mut size = items.len();
    while size > 0 {
        let mut from = 0;
        let mut removed = false;
        while from < items.len() {
            let start = |nth: usize| from + nth * size;
            let candidate = |nth: usize| without(&items, start(nth), start(nth) + size);
            let Some(found) = first_failing((items.len() - from).div_ceil(size), &candidate)? else { break };
            (from, items) = (start(found), candidate(found));
            removed = true;
            if items.len() > MIN_ITEMS_TO_CHECK {
                let mut present = present(&items)?.into_iter();
                // Keep `from` at the same place in the list when the items before it are dropped.
                from = present.as_slice()[..from].iter().filter(|present| **present).count();
                items.retain(|_| present.next() == Some(true));
            }
        }
        // An item that was necessary may be unnecessary without another one.
        if size > 1 || !removed {
            size /= 2;
        }
    }
    Ok(items)
}

/// A [`StillPresent`] for items that always occur.
pub(super) fn all_present<T, E>(items: &[T]) -> Result<Vec<bool>, E> {
    Ok(vec![true; items.len()])
}

fn without<T: Clone>(items: &[T], from: usize, to: usize) -> Vec<T> {
    [&items[..from], &items[to.min(items.len())..]].concat()
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use proptest::prelude::*;

    use super::*;

    fn smallest(n: u32, fails: impl Fn(&[u32]) -> bool) -> (Vec<u32>, usize) {
        let mut tried = 0;
        let mut first = |count: usize, candidate: &dyn Fn(usize) -> Vec<u32>| {
            let found = (0..count).find(|nth| fails(&candidate(*nth)));
            tried += found.map_or(count, |found| found + 1);
            Ok::<_, Infallible>(found)
        };
        let Ok(left) = ddmin((0..n).collect(), &mut first, &mut all_present);
        (left, tried)
    }

    /// Without an item of the first half, the items of the second half no longer occur, so they are not tested.
    #[test]
    fn items_that_no_longer_occur_are_not_tested() {
        let tested = |present: &mut StillPresent<'_, u32, Infallible>| {
            let mut tried = 0;
            let mut first = |count: usize, candidate: &dyn Fn(usize) -> Vec<u32>| {
                let needed = |items: Vec<u32>| (0..500).filter(|n| n % 2 == 0).all(|n| items.contains(&n));
                let found = (0..count).find(|nth| needed(candidate(*nth)));
                tried += found.map_or(count, |found| found + 1);
                Ok::<_, Infallible>(found)
            };
            let Ok(left) = ddmin((0..1000).collect(), &mut first, present);
            assert_eq!(left, (0..500).filter(|n| n % 2 == 0).collect::<Vec<_>>());
            tried
        };
        let mut half = |items: &[u32]| Ok(items.iter().map(|n| *n < 500).collect());
        assert!(tested(&mut half) <= tested(&mut all_present));
        let mut none_odd = |items: &[u32]| Ok(items.iter().map(|n| *n < 500 && n % 2 == 0).collect());
        assert!(tested(&mut none_odd) * 2 < tested(&mut all_present));
    }

    #[test]
    fn only_necessary_items_remain() {
        let needs = |needed: &'static [u32]| move |items: &[u32]| needed.iter().all(|x| items.contains(x));
        assert!(smallest(1000, needs(&[])).0.is_empty());
        assert_eq!(smallest(1000, needs(&[0, 417, 999])).0, [0, 417, 999]);
        let (_, tried) = smallest(1000, needs(&[417]));
        assert!(tried < 60, "one of a thousand takes about two tests per halving, not {tried}");
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]

        /// Not monotone: any one of several sets is enough, and too many of one kind hide the failure.
        #[test]
        fn no_single_item_can_be_removed_from_the_result(a in 0_u32..40, b in 0_u32..40, c in 0_u32..40, odd in 0_usize..12) {
            let fails = |items: &[u32]| {
                let has = |x| items.contains(&x);
                let odds = items.iter().filter(|x| *x % 2 == 1).count();
                (has(a) && has(b)) || (has(c) && odds <= odd) || items.len() == 40
            };
            let (left, _) = smallest(40, fails);
            prop_assert!(fails(&left));
            for at in 0..left.len() {
                prop_assert!(!fails(&without(&left, at, at + 1)), "{:?} without item {}", left, at);
            }
        }
    }
}
