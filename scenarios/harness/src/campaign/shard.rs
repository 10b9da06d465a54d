//! Divides a campaign's seeds into shards, so that several machines can run it.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The most shards of a campaign. `merge` lists each one that is missing.
const MAX_SHARDS: u64 = 100_000;

/// One machine's share of a campaign. `index` counts from 1, and `of` is the number of shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Shard {
    pub(crate) index: u64,
    pub(crate) of: u64,
}

impl Shard {
    pub(crate) const WHOLE: Shard = Shard { index: 1, of: 1 };

    /// Returns the index, among all seeds of the campaign, of this shard's `n`th seed. Both count from 0.
    pub(crate) fn nth(self, n: u64) -> Option<u64> {
        n.checked_mul(self.of)?.checked_add(self.index - 1)
    }

    /// Returns how many seeds this shard runs if the whole campaign has `seeds` seeds.
    pub(crate) fn of_seeds(self, seeds: u64) -> u64 {
        seeds / self.of + u64::from(seeds % self.of >= self.index)
    }

    /// Returns whether the `n`th seed of the campaign, from 0, belongs to this shard.
    pub(crate) fn has(self, n: u64) -> bool {
        n % self.of == self.index - 1
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Shard, String> {
        shard(&text)
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.of)
    }
}

/// Parses `2/8`, the second of eight shards.
pub(crate) fn shard(text: &str) -> Result<Shard, String> {
    let wrong = || format!("'{text}' is not a part: write I/N with 1 ≤ I ≤ N, as 2/8");
    let (index, of) = text.split_once('/').ok_or_else(wrong)?;
    let (index, of) = (index.parse().map_err(|_| wrong())?, of.parse().map_err(|_| wrong())?);
    if of > MAX_SHARDS {
        return Err(format!("'{text}' is not a part: a campaign has at most {MAX_SHARDS} of them"));
    }
    if index == 0 || index > of { Err(wrong()) } else { Ok(Shard { index, of }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_shards_is_limited() {
        assert!(shard("1/100000").is_ok());
        assert!(shard("1/4000000000").unwrap_err().contains("at most 100000"));
    }

    #[test]
    fn each_seed_belongs_to_one_shard() {
        let shards: Vec<Shard> = ["1/3", "2/3", "3/3"].map(|text| shard(text).unwrap()).to_vec();
        for n in 0..30 {
            assert_eq!(shards.iter().filter(|shard| shard.has(n)).count(), 1, "{n}");
        }
        for bad in ["0/3", "4/3", "3", "a/b", "1/0", "/"] {
            assert!(shard(bad).is_err(), "{bad}");
        }
    }
}
