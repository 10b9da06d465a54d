//! The hashes of what a story file runs. A seed means the same run only with the same programs and files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use stormglass_sim::inputs::hash;

use crate::support::terminal::printable;

/// Maps the name of each input, such as `story`, `program etcd` or `file client.py`, to its hash.
pub type Hashes = BTreeMap<String, String>;

/// The hash of a file that cannot be read.
pub const UNREADABLE: &str = "unreadable";

/// What a finding has in place of the hash of a private file, from which a short secret could be guessed. The name
/// under which the cache has that hash may follow.
pub const PRIVATE: &str = "private";

/// Returns a hash in hexadecimal digits.
pub fn hash_text(content: impl Read) -> String {
    hash(content).map_or_else(|_| UNREADABLE.to_owned(), |hash| format!("{hash:016x}"))
}

/// Names what has changed, if anything has: `the program etcd, the file client.py`.
pub fn changed_hashes(then: &Hashes, now: &Hashes, except: &[String]) -> Option<String> {
    let names: BTreeSet<&String> = then.keys().chain(now.keys()).collect();
    let is_compared =
        |name: &&String| then.get(*name).is_none_or(|hash| hash != PRIVATE) && !except.contains(name);
    let changed = names.into_iter().filter(is_compared).filter(|name| then.get(*name) != now.get(*name));
    let changed: Vec<String> = changed.map(|name| format!("the {}", printable(name))).collect();
    (!changed.is_empty()).then(|| changed.join(", "))
}
