//! Short distinct texts, for histories whose values are renamed.

/// The bytes of a name. Each holds seven bits of its number, so that it is ASCII.
const LENGTH: usize = 5;

/// The names of the numbers below a limit, in one allocation.
pub(super) struct Names(String);

impl Names {
    pub(super) fn new(count: usize) -> Self {
        let digit = |number: usize, place: usize| char::from((number >> (7 * place) & 0x7f) as u8);
        Self((0..count).flat_map(|number| (0..LENGTH).map(move |place| digit(number, place))).collect())
    }

    pub(super) fn get(&self, number: usize) -> &str {
        &self.0[LENGTH * number..][..LENGTH]
    }
}
