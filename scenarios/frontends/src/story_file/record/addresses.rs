//! Replaces the names of a story's nodes with the addresses of real servers.

use std::collections::BTreeSet;

use crate::story_file::mentions::{Mention, is_in_name, mentions};
use crate::story_file::placeholders::Host;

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

/// Rewrites the arguments and environment variables of one adapter.
pub(super) struct Rewriter<'a> {
    pub(super) nodes: &'a [Host],
    pub(super) addresses: &'a [Address],
    /// The addresses that have been inserted.
    pub(super) targets: BTreeSet<String>,
}

impl Rewriter<'_> {
    /// Replaces each node's name or simulated address, where it stands for a host.
    pub(super) fn rewrite(&mut self, text: &str) -> Result<String, String> {
        let (mut done, mut rest) = (String::new(), text);
        for Mention { bytes, node } in mentions(text, self.nodes) {
            done += text.get(text.len() - rest.len()..bytes.start).unwrap_or_default();
            rest = &text[bytes.end..];
            let name = self.nodes[node].name.as_str();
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
}
