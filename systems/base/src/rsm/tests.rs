//! Tests of the client, with a server whose answers are scripted.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim};

use super::client::SESSION_IDLE_LIMIT;
use super::{Client, Numbering, Open, Reply, WriteError, WriteId, WriteStatus, Written};
use crate::requests;
use crate::retry::Retry;

#[derive(Debug, Serialize, Deserialize)]
struct Add(WriteId);

requests! { Add -> Reply<WriteStatus>; }

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Runs `work` with a client of a server that opens sessions 1, 2, … after `open_delay` and answers each write with
/// `status`. Returns the number of opened sessions and the writes that arrived.
fn exchange<W: Future<Output = ()>>(
    open_delay: Duration,
    status: fn(WriteId) -> WriteStatus,
    work: impl Fn(Client) -> W + 'static,
) -> (u64, Vec<WriteId>) {
    let (opened, received) = (Rc::new(Cell::new(0)), Rc::new(RefCell::new(Vec::new())));
    let (sessions, writes) = (opened.clone(), received.clone());
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        world.links(LinkConfig::with_latency(Latency::Constant(millis(1))));
        world.node("server", move || {
            let (sessions, writes) = (sessions.clone(), writes.clone());
            async move {
                let mut server = rpc::Server::bind("0.0.0.0:7000").await.unwrap();
                server.on(move |_, _: Open| {
                    sessions.set(sessions.get() + 1);
                    let session = sessions.get();
                    async move {
                        sleep(open_delay).await;
                        Reply::Done(session)
                    }
                });
                server.on(move |_, Add(write)| {
                    writes.borrow_mut().push(write);
                    async move { Reply::Done(status(write)) }
                });
                drop(server.serve().await);
            }
        });
        let client = world.node("client", || async {});
        world.spawn_on(client, async move { work(Client::new(vec!["server:7000".into()])).await }).await
    });
    outcome.unwrap().unwrap();
    (opened.get(), received.take())
}

#[test]
fn no_write_is_sent_when_the_session_opens_too_late() {
    let write_after = |open_delay| {
        let result = Rc::new(Cell::new(None));
        let returned = result.clone();
        let (_, received) = exchange(
            open_delay,
            |_| WriteStatus::Done(()),
            move |mut client| {
                let returned = returned.clone();
                async move {
                    let patience = Some(millis(400));
                    let retry = Retry { reply: millis(400), patience, ..Retry::default() };
                    let written = client.write(Numbering::Operation, retry, Add).await;
                    returned.set(Some(written.map(|written| written.result)));
                }
            },
        );
        (result.get(), received.len())
    };
    assert_eq!(write_after(millis(200)), (Some(Ok(())), 1));
    assert_eq!(write_after(millis(380)), (Some(Err(WriteError::NotDone)), 0), "20 ms are left for the write");
}

/// The session may end between two copies of one message, of which the first was executed.
#[test]
fn an_expired_session_leaves_doubt_about_a_write_that_was_sent_once() {
    let expired =
        |write: WriteId| if write.session == 1 { WriteStatus::Expired } else { WriteStatus::Done(()) };
    let (opened, received) = exchange(Duration::ZERO, expired, |mut client| async move {
        let written = client.write(Numbering::Operation, Retry::default(), Add).await;
        assert_eq!(written, Err(WriteError::Expired));
        let written = client.write(Numbering::Message, Retry::default(), Add).await;
        assert_eq!(written, Ok(Written { result: (), doubt: false }));
    });
    let id = |session, number| WriteId { session, number };
    assert_eq!((opened, received), (2, vec![id(1, 1), id(2, 2)]));
    let (_, received) = exchange(Duration::ZERO, expired, |mut client| async move {
        let written = client.write(Numbering::Message, Retry::default(), Add).await;
        assert_eq!(written, Ok(Written { result: (), doubt: true }));
    });
    assert_eq!(received, [id(1, 1), id(2, 1)]);
}

#[test]
fn a_write_succeeds_within_a_short_timeout() {
    let work = |mut client: Client| async move {
        let retry = Retry { patience: Some(millis(60)), ..Retry::default() };
        let written = client.write(Numbering::Operation, retry, Add).await;
        assert_eq!(written, Ok(Written { result: (), doubt: false }));
    };
    assert_eq!(exchange(Duration::ZERO, |_| WriteStatus::Done(()), work).1.len(), 1);
}

#[test]
fn an_idle_session_is_replaced() {
    let (opened, received) = exchange(
        Duration::ZERO,
        |_| WriteStatus::Done(()),
        |mut client| async move {
            let shorter = SESSION_IDLE_LIMIT - millis(10);
            for pause in [shorter, shorter, SESSION_IDLE_LIMIT] {
                client.write(Numbering::Operation, Retry::default(), Add).await.unwrap();
                sleep(pause).await;
            }
            client.write(Numbering::Operation, Retry::default(), Add).await.unwrap();
        },
    );
    assert_eq!(opened, 2);
    assert_eq!(received.iter().map(|write| write.session).collect::<Vec<_>>(), [1, 1, 1, 2]);
}
