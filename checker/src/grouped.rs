//! Many short lists in one vector.

/// Lists of items that are known all at once: two allocations, however many lists there are.
#[derive(Default)]
pub(crate) struct Grouped<T> {
    /// The end of each list in `items`.
    ends: Vec<u32>,
    items: Vec<T>,
}

impl<T: Copy + Default> Grouped<T> {
    /// Distributes items that come with the number of their list. Numbers from `lists` on stand for no list.
    /// Within a list the order of the items is kept.
    pub(crate) fn new(lists: usize, items: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let mut ends = vec![0_u32; lists];
        for (list, _) in items.clone() {
            ends.get_mut(list as usize).into_iter().for_each(|length| *length += 1);
        }
        let mut total = 0;
        for end in &mut ends {
            total += std::mem::replace(end, total);
        }
        // Until its list is filled, each of `ends` is the place of the next item.
        let mut grouped = vec![T::default(); total as usize];
        for (list, item) in items {
            if let Some(end) = ends.get_mut(list as usize) {
                grouped[*end as usize] = item;
                *end += 1;
            }
        }
        Self { ends, items: grouped }
    }

    /// The items of a list.
    pub(crate) fn get(&self, list: usize) -> &[T] {
        let start = if list == 0 { 0 } else { self.ends[list - 1] };
        &self.items[start as usize..self.ends[list] as usize]
    }

    /// The items of a list, to change them.
    pub(crate) fn get_mut(&mut self, list: usize) -> &mut [T] {
        let start = if list == 0 { 0 } else { self.ends[list - 1] };
        &mut self.items[start as usize..self.ends[list] as usize]
    }

    /// Gives each list to `change`.
    pub(crate) fn change(&mut self, mut change: impl FnMut(&mut [T])) {
        let mut rest = &mut self.items[..];
        let mut start = 0;
        for end in &self.ends {
            let (list, others) = rest.split_at_mut((end - start) as usize);
            change(list);
            (rest, start) = (others, *end);
        }
    }

    /// The number of lists.
    pub(crate) fn len(&self) -> usize {
        self.ends.len()
    }
}
