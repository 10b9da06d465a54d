//! Hashes what a story file runs.

use stormglass_harness::internal::{Hashes, UNREADABLE, hash_text};
use stormglass_sim::inputs;

use super::setup::Setup;

pub(super) fn of(setup: &Setup) -> Hashes {
    let mut hashes = Hashes::from([("story".to_owned(), hash_text(&setup.text[..]))]);
    for member in setup.nodes.iter().chain(&setup.clients) {
        hashes.extend(member.base.iter().map(|base| (format!("image {}", base.image), base.digests.clone())));
        for command in member.all_commands() {
            let Some(path) = &command.executable else { continue };
            let hash = || inputs::open(path).map_or_else(|_| UNREADABLE.to_owned(), hash_text);
            hashes.entry(format!("program {}", command.name)).or_insert_with(hash);
        }
        for file in member.files.values() {
            hashes
                .entry(format!("file {}", file.source.display()))
                .or_insert_with(|| hash_text(&file.content[..]));
        }
    }
    hashes
}
