//! Replaces the names of a story's nodes with the addresses of real servers.

use std::collections::BTreeSet;

use crate::story_file::placeholders::{Host, fill};

/// The value of one `--node`.
#[derive(Clone)]
pub(super) struct Address {
    pub(super) node: String,
    pub(super) address: String,
}

impl Address {
    pub(super) fn parse(text: &str) -> Result<Address, String> {
        // An address may become part of a shell command. An empty host often means the local one.
        let is_valid = |address: &str| {
            address.starts_with(|c: char| c.is_alphanumeric() || c == '[')
                && address.chars().all(|c| is_in_name(c) || ":[]%".contains(c))
        };
        match text.split_once('=') {
            Some((node, address)) if !node.is_empty() && is_valid(address) => {
                Ok(Address { node: node.to_owned(), address: address.to_owned() })
            }
            _ => Err("expected NAME=HOST or NAME=HOST:PORT, with an IPv6 address in brackets".to_owned()),
        }
    }

    fn has_port(&self) -> bool {
        self.address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    }
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || "-_.".contains(c)
}

/// Rewrites the arguments and environment variables of one adapter.
pub(super) struct Rewriter<'a> {
    pub(super) nodes: &'a [Host],
    pub(super) addresses: &'a [Address],
    /// The addresses that have been inserted.
    pub(super) targets: BTreeSet<String>,
}

impl Rewriter<'_> {
    /// Replaces each node's name or simulated address, where it stands for a host.
    pub(super) fn rewrite(&mut self, mut rest: &str) -> Result<String, String> {
        let mut done = String::new();
        while let Some(start) = rest.find(is_in_name) {
            let end = rest[start..].find(|c| !is_in_name(c)).map_or(rest.len(), |length| start + length);
            let word = &rest[start..end];
            done += &rest[..start];
            rest = &rest[end..];
            let Some(name) = self.node_called(word).filter(|_| is_place_of_host(&done, rest)) else {
                done += word;
                continue;
            };
            let address = self.addresses.iter().find(|address| address.node == name);
            let address = address.ok_or_else(|| {
                format!("the adapter needs the address of {name}: add --node {name}=ADDRESS")
            })?;
            done += &address.address;
            if let Some(port) =
                rest.strip_prefix(':').filter(|port| address.has_port() && port.starts_with(char::is_numeric))
            {
                rest = port.trim_start_matches(char::is_numeric);
            }
            self.targets.insert(address.address.clone());
        }
        Ok(done + rest)
    }

    fn node_called(&self, word: &str) -> Option<&str> {
        let has_address =
            |node: &Host| fill("{address of {name}}", node, self.nodes).is_ok_and(|ip| ip == word);
        self.nodes.iter().find(|node| node.name == word || has_address(node)).map(|node| node.name.as_str())
    }
}

/// Returns whether a word between these texts can be a host, unlike the scheme, the credentials or the path of a
/// URL, or the name of a variable.
fn is_place_of_host(before: &str, after: &str) -> bool {
    let is_path = before.ends_with('/') && !before.ends_with("://");
    let is_credential = after.trim_start_matches(|c| is_in_name(c) || c == ':').starts_with('@');
    let is_variable = before.ends_with('$') || before.ends_with("${") || after.starts_with('=');
    !(is_path || is_credential || is_variable || after.starts_with("://"))
}
