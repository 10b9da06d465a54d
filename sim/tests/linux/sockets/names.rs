//! `getaddrinfo`, with names that need no name server.

use std::ffi::{CStr, CString};
use std::ptr::{null, null_mut};

use libc::*;

use super::socket::Address;

#[derive(Clone, Copy)]
struct Hints {
    family: c_int,
    kind: c_int,
    flags: c_int,
}

const STREAM: Hints = Hints { family: AF_INET, kind: SOCK_STREAM, flags: 0 };

/// Returns a line for each entry, or the error. An empty text stands for a null pointer.
fn look_up(host: &str, service: &str, hints: Hints) -> Result<Vec<String>, c_int> {
    let texts = [host, service].map(|text| CString::new(text).unwrap());
    let [host, service] = texts.each_ref().map(|text| if text.is_empty() { null() } else { text.as_ptr() });
    // SAFETY: the texts outlive the call, and the list is read before it is freed.
    unsafe {
        let hints = addrinfo {
            ai_family: hints.family,
            ai_socktype: hints.kind,
            ai_flags: hints.flags,
            ..std::mem::zeroed()
        };
        let mut first = null_mut();
        match getaddrinfo(host, service, &raw const hints, &raw mut first) {
            0 => {}
            error => return Err(error),
        }
        let lines = std::iter::successors(first.as_ref(), |entry| entry.ai_next.as_ref()).map(|entry| {
            let address =
                Address(std::slice::from_raw_parts(entry.ai_addr.cast(), entry.ai_addrlen as usize).to_vec());
            let name = entry.ai_canonname.as_ref().map(|name| CStr::from_ptr(name));
            format!(
                "{address:?} {} {} {} {} {name:?}",
                address.port(),
                entry.ai_family,
                entry.ai_socktype,
                entry.ai_protocol
            )
        });
        let lines = lines.collect();
        freeaddrinfo(first);
        Ok(lines)
    }
}

probe!(localhost_in_any_case, |t| {
    for host in ["localhost", "LocalHost"] {
        t.say(host, look_up(host, "80", STREAM).map(|lines| lines[0].clone()));
    }
    t.say("only numbers", look_up("localhost", "80", Hints { flags: AI_NUMERICHOST, ..STREAM }));
});

probe!(addresses_in_all_notations, |t| {
    for host in [
        "127.0.0.1",
        "127.1",
        "0x7f.0.0.010",
        "2130706433",
        "1.2.3.256",
        "1.2.3.4.5",
        "::1",
        "::ffff:1.2.3.4",
    ] {
        for family in [AF_UNSPEC, AF_INET, AF_INET6] {
            t.say(host, look_up(host, "", Hints { family, flags: AI_NUMERICHOST | AI_CANONNAME, ..STREAM }));
        }
    }
    t.say("mapped", look_up("1.2.3.4", "1", Hints { family: AF_INET6, flags: AI_V4MAPPED, ..STREAM }));
});

probe!(without_a_host, |t| {
    for family in [AF_INET, AF_INET6] {
        t.say("entries", [0, AI_PASSIVE].map(|flags| look_up("", "7", Hints { family, flags, ..STREAM })));
    }
    t.say("nor a service", look_up("", "", STREAM));
});

probe!(services_and_types, |t| {
    for kind in [0, SOCK_STREAM, SOCK_DGRAM, 99] {
        t.say(
            "entries",
            ["8080", "no-such-service"]
                .map(|service| look_up("127.0.0.1", service, Hints { kind, ..STREAM })),
        );
    }
    t.say("only numbers", look_up("127.0.0.1", "http", Hints { flags: AI_NUMERICSERV, ..STREAM }));
});

probe!(invalid_hints, |t| {
    t.say("family", look_up("127.0.0.1", "1", Hints { family: AF_UNIX, ..STREAM }));
    t.say("flags", look_up("127.0.0.1", "1", Hints { flags: 1 << 20, ..STREAM }));
    t.say("the name of no host", look_up("", "1", Hints { flags: AI_CANONNAME, ..STREAM }));
});
