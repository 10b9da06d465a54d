//! A stable sort whose algorithm is compiled only once.
//!
//! The standard library compiles several kilobytes of code for each closure that it sorts by. This
//! sort orders indices through a function pointer instead, and then moves the elements. Most lists of
//! operations are sorted already, and those are recognised without any indirect call.

/// A slice sort that trades speed for a smaller binary. Hot loops should use the standard sort.
pub trait Sort<T> {
    /// Has the same effect as `sort_by_key`.
    fn order_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> Sort<T> for [T] {
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        let mut compare = |one: usize, other: usize| key(&self[one]).cmp(&key(&self[other]));
        for index in 1..self.len() {
            if compare(index - 1, index).is_gt() {
                let order = sorted_indices(self.len(), &mut compare);
                return permute(order, &mut |one, other| self.swap(one, other));
            }
        }
    }
}

#[inline(never)]
fn sorted_indices(len: usize, compare: &mut dyn FnMut(usize, usize) -> std::cmp::Ordering) -> Vec<usize> {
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
        }
    }
}
