//! Tests of the handshake and of stale segments.

use super::*;

/// Returns the header of the next segment.
fn next_header(end: &mut Connection) -> Option<Header> {
    let outgoing = end.next(0)?;
    let (window, ack) = (end.receiving.advertise(), end.receiving.next());
    Some(Header {
        source: 1,
        target: 2,
        flags: outgoing.flags,
        window,
        seq: outgoing.seq,
        ack,
        ..Header::default()
    })
}

fn open() -> (Connection, Connection) {
    let mut a = Connection::connect(1 << 40, 0);
    let syn = next_header(&mut a).expect("SYN");
    let mut b = Connection::answer(2 << 40, &syn, 0);
    let answer = next_header(&mut b).expect("SYN-ACK");
    assert!(a.receive(&answer, &[], 0) && a.is_open() && !b.is_open());
    let ack = next_header(&mut a).expect("ACK");
    assert!(b.receive(&ack, &[], 0) && b.is_open());
    (a, b)
}

#[test]
fn repeated_syn_is_answered_again_and_the_handshake_completes_once() {
    let mut a = Connection::connect(1 << 40, 0);
    let syn = next_header(&mut a).expect("SYN");
    let mut b = Connection::answer(2 << 40, &syn, 0);
    let answer = next_header(&mut b).expect("SYN-ACK");
    assert_eq!(next_header(&mut b), None);
    assert!(b.receive(&syn, &[], 0));
    assert_eq!(next_header(&mut b), Some(answer), "immediately, not after a second");
    assert!(a.receive(&answer, &[], 0));
    let ack = next_header(&mut a).expect("ACK");
    assert!(b.receive(&ack, &[], 0) && a.receive(&answer, &[], 0));
    assert_eq!(next_header(&mut a), Some(ack), "the repeated answer shows that its acknowledgement was lost");
}

#[test]
fn segments_of_an_earlier_connection_have_no_effect() {
    let (mut a, _) = open();
    let stale = Header {
        source: 2,
        target: 1,
        flags: ACK,
        window: 9,
        seq: 1 << 39,
        ack: 1 << 40,
        ..Header::default()
    };
    assert!(a.receive(&Header { flags: ACK | FIN, ..stale }, b"stale", 0));
    assert!(!a.is_readable(), "neither data nor an end of the stream");
    assert_eq!(next_header(&mut a).map(|it| (it.flags, it.ack)), Some((ACK, (2 << 40) + 1)));
    assert!(a.receive(&Header { flags: RST | ACK, ..stale }, &[], 0));
    assert_eq!(a.broken(), None);
    assert!(a.receive(&Header { flags: RST | ACK, seq: (2 << 40) + 1, ..stale }, &[], 0));
    assert_eq!(a.broken(), Some(Break::Reset), "a reset by the current peer ends the connection");
}

#[test]
fn answers_to_an_unknown_syn_are_rejected() {
    let mut a = Connection::connect(3 << 40, 0);
    let stale = Header {
        source: 2,
        target: 1,
        flags: SYN | ACK,
        window: 9,
        seq: 7,
        ack: 1 << 40,
        ..Header::default()
    };
    assert!(!a.receive(&stale, &[], 0) && !a.is_open());
    assert!(a.receive(&Header { flags: RST | ACK, ..stale }, &[], 0));
    assert_eq!(a.broken(), None, "refuses another SYN");
    assert!(a.receive(&Header { flags: RST | ACK, ack: (3 << 40) + 1, ..stale }, &[], 0));
    assert_eq!(a.broken(), Some(Break::Refused));
}
