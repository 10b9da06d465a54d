//! Generates the files in `/etc` that must describe the node instead of the host: its name, users
//! and time zone.

use std::fmt::Write;

use super::host;
use crate::engine::with_world;
use crate::linux::kernel::running_node;
use crate::model::random::mix;

/// The home directory of the user of an executable's node.
pub(super) const HOME: &str = "/home";

/// The files for which [`setting`] has a content.
pub(super) const NAMES: [&str; 11] = [
    "group",
    "host.conf",
    "hostname",
    "hosts",
    "localtime",
    "machine-id",
    "mtab",
    "nsswitch.conf",
    "passwd",
    "resolv.conf",
    "timezone",
];

/// The accounts of every node, with the number of their user and group.
const ACCOUNTS: [(&str, u32); 6] =
    [("root", 0), ("daemon", 1), ("bin", 2), ("sys", 3), ("www-data", 33), ("nobody", OVERFLOW_ID)];
const OVERFLOW_ID: u32 = 65_534;
/// Accounts below this number belong to packages.
const FIRST_PERSON: u32 = 1000;

pub(super) enum Setting {
    Text(String),
    Link(&'static str),
    /// The machine's file is hidden.
    Missing,
}

/// Returns what the running node has under a name in `/etc`. `user` is that of an executable's node.
pub(super) fn setting(name: &str, user: Option<u32>) -> Option<Setting> {
    Some(Setting::Text(match name {
        "localtime" => return Some(Setting::Link("/usr/share/zoneinfo/Etc/UTC")),
        "mtab" => return Some(Setting::Link("/proc/self/mounts")),
        // Give each account an entry with no valid password. PAM rejects accounts that are missing
        // from `/etc/shadow`, even when root runs `su`.
        "shadow" if user == Some(0) => {
            let users = accounts("/etc/passwd", user, |name, _| format!("{name}\n"));
            users
                .lines()
                .filter_map(|line| line.split(':').next())
                .flat_map(|name| [name, ":*:::::::\n"])
                .collect()
        }
        "gai.conf" | "gshadow" | "ld.so.preload" | "shadow" | "subgid" | "subuid" => {
            return Some(Setting::Missing);
        }
        "timezone" => "Etc/UTC\n".to_owned(),
        "hosts" => with_world(|world| {
            let mut text = "127.0.0.1 localhost\n::1 localhost ip6-localhost\n".to_owned();
            for (name, ip) in world.hosts() {
                _ = writeln!(text, "{ip} {name}");
            }
            text
        }),
        "hostname" => with_world(|world| format!("{}\n", world.host_name(running_node()))),
        "machine-id" => {
            let key = with_world(|world| world.nodes[running_node().index()].key);
            format!("{:016x}{:016x}\n", mix(key), mix(!key))
        }
        "host.conf" => "multi on\n".to_owned(),
        "nsswitch.conf" => {
            "passwd: files\ngroup: files\nhosts: files dns\nservices: files\nprotocols: files\n".to_owned()
        }
        "resolv.conf" => "nameserver 127.0.0.53\noptions timeout:1 attempts:1\n".to_owned(),
        "passwd" => accounts("/etc/passwd", user, |name, id| match id {
            _ if Some(id) == user => format!("{name}:x:{id}:{id}::{HOME}:/bin/sh\n"),
            0 => "root:x:0:0::/root:/bin/sh\n".to_owned(),
            _ => format!("{name}:x:{id}:{id}::/nonexistent:/usr/sbin/nologin\n"),
        }),
        "group" => accounts("/etc/group", user, |name, id| match name {
            // Distributions differ in the name of this group.
            "nobody" => format!("nogroup:x:{id}:\n{name}:x:{id}:\n"),
            _ => format!("{name}:x:{id}:\n"),
        }),
        _ => return None,
    }))
}

/// Generates `/etc/passwd` or `/etc/group`. A node that runs as root also gets the host's system
/// accounts, because a server started as root switches to the account that its package created.
fn accounts(path: &str, user: Option<u32>, line: impl Fn(&str, u32) -> String) -> String {
    let own = user.filter(|user| *user != 0);
    let others = ACCOUNTS.into_iter().filter(|(_, id)| Some(*id) != own);
    let mut text: String =
        others.chain(own.map(|id| ("user", id))).map(|(name, id)| line(name, id)).collect();
    if user == Some(0) {
        let is_of_package = |line: &&str| {
            let id = line.split(':').nth(2).and_then(|id| id.parse().ok()).unwrap_or(OVERFLOW_ID);
            id < FIRST_PERSON && ACCOUNTS.iter().all(|(name, _)| line.split(':').next() != Some(name))
        };
        let known = host::read(path).unwrap_or_default();
        text.extend(
            String::from_utf8_lossy(&known).lines().filter(is_of_package).flat_map(|line| [line, "\n"]),
        );
    }
    text
}
