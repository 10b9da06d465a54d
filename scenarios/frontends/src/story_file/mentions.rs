//! Finds the nodes that the arguments and environment variables of an adapter name.

use std::ops::Range;

use super::placeholders::{Host, address_of};

/// The name or the simulated address of a node, where it stands for a host.
pub(super) struct Mention {
    pub(super) bytes: Range<usize>,
    /// The position of the node.
    pub(super) node: usize,
}

pub(super) fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || "-_.".contains(c)
}

pub(super) fn mentions(text: &str, nodes: &[Host]) -> Vec<Mention> {
    let (mut found, mut end) = (Vec::new(), 0);
    while let Some(start) = text[end..].find(is_in_name).map(|skipped| end + skipped) {
        end = text[start..].find(|c| !is_in_name(c)).map_or(text.len(), |length| start + length);
        let word = &text[start..end];
        let address = word.parse().ok();
        let node =
            (0..nodes.len()).find(|at| nodes[*at].name == word || Some(address_of(nodes, *at)) == address);
        let node = node.filter(|_| can_be_host(&text[..start], &text[end..]));
        found.extend(node.map(|node| Mention { bytes: start..end, node }));
    }
    found
}

/// Returns whether a word between these texts can be a host, unlike the scheme, the credentials or the path of a
/// URL, or the name of a variable.
fn can_be_host(before: &str, after: &str) -> bool {
    let is_path = before.ends_with('/') && !before.ends_with("://");
    let is_credential = after.trim_start_matches(|c| is_in_name(c) || c == ':').starts_with('@');
    let is_variable = before.ends_with('$') || before.ends_with("${") || after.starts_with('=');
    !(is_path || is_credential || is_variable || after.starts_with("://"))
}
