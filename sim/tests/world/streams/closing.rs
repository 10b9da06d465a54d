//! Closing streams, and crashes of the other end.

use super::*;

#[test]
fn closing_one_direction_leaves_the_other_open() {
    run(4, calm(), |world| async move {
        let (mut near, mut far, _) = pair(world).await;
        near.write_all(b"question").await.expect("open");
        near.shutdown().await.expect("open");
        assert_eq!(near.write(b"more").await.expect_err("closed").kind(), ErrorKind::BrokenPipe);
        assert_eq!(read_all(&mut far).await, (b"question".to_vec(), None));
        sleep(SECOND).await;
        far.write_all(b"answer").await.expect("the other direction is open");
        drop(far);
        assert_eq!(read_all(&mut near).await, (b"answer".to_vec(), None));
        drop(near);
        sleep(SECOND * 500).await;
        assert_eq!((sent(world, "tcp fin"), sent(world, "tcp rst")), (2, 0));
    });
}

#[test]
fn written_data_arrives_after_the_stream_is_dropped() {
    run(5, calm(), |world| async move {
        let (near, mut far, b) = pair(world).await;
        world.link(HERE, b, world.link_config(HERE, b).loss(Ratio::percent(30)));
        let (_, mut write) = near.into_split();
        let whole = pattern(50_000);
        write.write_all(&whole).await.expect("fits into the buffer");
        drop(write);
        assert_eq!(read_all(&mut far).await, (whole, None));
    });
}

#[test]
fn stream_can_be_split_and_reunited() {
    run(6, calm(), |world| async move {
        let (near, mut far, _) = pair(world).await;
        let (other, _other_far) = {
            let listener = TcpListener::bind("0.0.0.0:0").await.expect("a free port");
            let to = listener.local_addr().expect("simulated");
            (TcpStream::connect(to).await.expect("connects"), listener.accept().await.expect("accepts"))
        };
        let ((read, write), (other_read, other_write)) = (near.into_split(), other.into_split());
        let tcp::ReuniteError(read, other_write) = read.reunite(other_write).expect_err("strangers");
        drop((other_read, other_write));
        let mut near = read.reunite(write).expect("of one stream");
        let (mut read, mut write) = near.split();
        write.write_all(b"there").await.expect("open");
        let mut buffer = [0; 16];
        assert_eq!(far.peek(&mut buffer).await.expect("open"), 5);
        assert_eq!(far.read(&mut buffer).await.expect("open"), 5);
        far.write_all(b"back").await.expect("open");
        assert_eq!(read.read(&mut buffer).await.expect("open"), 4);
        let (mut read, write) = near.into_split();
        write.forget();
        timeout(SECOND, far.read(&mut buffer)).await.expect_err("forgetting a half sends no FIN");
        let (far_read, far_write) = far.into_split();
        drop(far_write);
        assert_eq!(read_all(&mut read).await, (vec![], None), "dropping the writing half sends FIN");
        drop((read, far_read));
    });
}

#[test]
fn writing_to_a_closed_peer_is_answered_with_rst() {
    run(7, calm(), |world| async move {
        let (mut near, far, _) = pair(world).await;
        drop(far);
        assert_eq!(read_all(&mut near).await, (vec![], None));
        near.write_all(b"hello?").await.expect("the reset has not arrived yet");
        sleep(ms(19)).await;
        near.write_all(b"still there?").await.expect("the reset is in flight");
        sleep(ms(1)).await;
        assert_eq!(near.write(b"x").await.expect_err("the reset has arrived").kind(), ErrorKind::BrokenPipe);
        assert_eq!(near.read(&mut [0]).await.expect("the end of the stream arrived before"), 0);
    });
}

#[test]
fn data_for_a_dropped_stream_resets_it_while_it_is_sending() {
    run(27, calm(), |world| async move {
        let (mut near, mut far, _) = pair(world).await;
        timeout(SECOND, near.write_all(&pattern(200_000))).await.expect_err("both buffers are full");
        drop(near);
        sleep(SECOND).await;
        far.write_all(b"unread").await.expect("the reset has not arrived yet");
        sleep(SECOND).await;
        let (got, error) = read_all(&mut far).await;
        assert_eq!((got.len(), error), (65_536, Some(ErrorKind::ConnectionReset)));
    });
}

#[test]
fn closing_with_unread_data_resets_the_connection() {
    run(8, calm(), |world| async move {
        let (mut near, mut far, _) = pair(world).await;
        far.write_all(b"greeting").await.expect("open");
        near.write_all(b"ignored").await.expect("open");
        sleep(SECOND).await;
        drop(far);
        sleep(SECOND).await;
        assert_eq!(read_all(&mut near).await, (b"greeting".to_vec(), Some(ErrorKind::ConnectionReset)));
        assert_eq!(near.read(&mut [0]).await.expect("as on Linux, the reset is reported once"), 0);
        assert_eq!(near.write(b"x").await.expect_err("reset").kind(), ErrorKind::BrokenPipe);
        near.shutdown().await.expect("as in tokio, no error");
        assert_eq!((sent(world, "tcp fin"), sent(world, "tcp rst")), (0, 1));
    });
}

#[test]
fn crash_closes_connections_and_resets_those_that_were_not_accepted() {
    run(9, calm(), |world| async move {
        let node = world.node("b", || async {
            let listener = TcpListener::bind("0.0.0.0:7").await?;
            let (mut stream, _) = listener.accept().await?;
            stream.write_all(b"hello").await?;
            std::future::pending::<()>().await;
            Ok::<(), std::io::Error>(())
        });
        let mut near = TcpStream::connect("b:7").await.expect("a listener");
        near.read_exact(&mut [0; 5]).await.expect("greeted");
        let waiting = TcpStream::connect("b:7").await.expect("into the backlog");
        sleep(SECOND).await;
        world.crash(node);
        let start = world.now();
        assert_eq!(read_all(&mut near).await, (vec![], None));
        assert_eq!(world.now() - start, ms(10));
        let (mut waiting, _) = waiting.into_split();
        assert_eq!(read_all(&mut waiting).await.1, Some(ErrorKind::ConnectionReset));
        assert_eq!((sent(world, "tcp fin"), sent(world, "tcp rst")), (1, 1));
        let error = TcpStream::connect("b:7").await.expect_err("the host is up, the process is not");
        assert_eq!(error.kind(), ErrorKind::ConnectionRefused);
    });
}

#[test]
fn host_of_a_crashed_process_repeats_its_data_and_fin_for_a_while() {
    let read_after = |partition: Duration| {
        run(9, calm(), |world| async move {
            let (mut near, mut far, b) = pair(world).await;
            world.partition(&[HERE], &[b]);
            far.write_all(b"last words").await.expect("open");
            world.crash(b);
            far.write_all(b"more").await.expect_err("the stream belongs to a dead process");
            drop(far);
            sleep(partition).await;
            world.heal();
            timeout(SECOND * 3600, read_all(&mut near)).await.ok()
        })
    };
    assert_eq!(read_after(SECOND * 50), Some((b"last words".to_vec(), None)));
    assert_eq!(read_after(SECOND * 103), None, "the connection is half-open");
}

#[test]
fn orderly_close_causes_no_reset_when_acknowledgements_overtake_each_other() {
    for seed in 0..40 {
        run(seed, Config::default(), |world| async move {
            let (mut near, mut far, _) = pair(world).await;
            far.write_all(&pattern(5000)).await.expect("open");
            drop(far);
            assert_eq!(read_all(&mut near).await, (pattern(5000), None));
            sleep(SECOND).await;
            drop(near);
            sleep(SECOND).await;
            assert_eq!(sent(world, "tcp rst"), 0, "seed {seed}");
        });
    }
}

#[test]
fn closed_stream_answers_the_fin_of_its_peer_for_a_minute() {
    let resets_after = |wait: Duration, fault: fn(World, NodeId)| {
        run(9, calm(), |world| async move {
            let (near, far, b) = pair(world).await;
            drop(far);
            sleep(wait).await;
            fault(world, b);
            drop(near);
            sleep(SECOND * 10).await;
            (sent(world, "tcp fin"), sent(world, "tcp rst"))
        })
    };
    assert_eq!(resets_after(SECOND * 59, World::crash), (2, 0));
    assert_eq!(resets_after(SECOND * 61, |_, _| ()), (2, 1));
    let reboot = |world: World, b| {
        world.power_off(b);
        world.restart(b);
    };
    assert_eq!(resets_after(SECOND, reboot), (2, 1));
    // TIME-WAIT begins with the peer's FIN, and acknowledges it again after the first minute has ended.
    let lose_acknowledgements = |world: World, b| {
        world.rule(Rule::new(Fate::Drop).from(b).kind("tcp ack").first(3));
    };
    assert_eq!(resets_after(SECOND * 59, lose_acknowledgements), (5, 0));
}

#[test]
fn reset_does_not_cut_off_the_data_that_it_overtakes() {
    run(9, calm(), |world| async move {
        let (mut near, mut far, b) = pair(world).await;
        near.write_all(b"ignored").await.expect("open");
        sleep(SECOND).await;
        far.write_all(b"answer").await.expect("open");
        world.link(b, HERE, LinkConfig::with_latency(Latency::Constant(ms(1))));
        drop(far);
        assert_eq!(read_all(&mut near).await, (b"answer".to_vec(), Some(ErrorKind::ConnectionReset)));
    });
}

#[test]
fn host_delivers_streams_closed_before_the_crash() {
    let read_after = |death: fn(World, NodeId)| {
        run(10, calm(), |world| async move {
            let b = world.node("b", || async {
                let listener = TcpListener::bind("0.0.0.0:7").await?;
                let (mut stream, _) = listener.accept().await?;
                stream.write_all(&pattern(40_000)).await?;
                drop(stream);
                std::future::pending::<()>().await;
                Ok::<(), std::io::Error>(())
            });
            let mut near = TcpStream::connect("b:7").await.expect("a listener");
            sleep(ms(15)).await; // The first ten segments are in flight.
            death(world, b);
            timeout(SECOND * 200, read_all(&mut near)).await.ok()
        })
    };
    let (bytes, error) = read_after(World::crash).expect("the host completes the stream");
    assert!(bytes == pattern(40_000) && error.is_none(), "{} bytes, {error:?}", bytes.len());
    assert_eq!(read_after(World::power_off), None, "a host without power sends nothing");
}

#[test]
fn peer_notices_a_power_loss_only_when_it_writes() {
    // The host stays off, so the write times out.
    run(11, calm(), |world| async move {
        let (mut near, far, b) = pair(world).await;
        sleep(SECOND).await;
        world.power_off(b);
        drop(far);
        timeout(SECOND * 3600, near.read(&mut [0])).await.expect_err("no word for an hour");
        let start = world.now();
        near.write_all(b"hello?").await.expect("it goes into the buffer");
        assert_eq!(near.read(&mut [0]).await.expect_err("the peer is gone").kind(), ErrorKind::TimedOut);
        assert_eq!(world.now() - start, SECOND * 120);
        assert_eq!(near.write(b"x").await.expect_err("the peer is gone").kind(), ErrorKind::BrokenPipe);
    });
    // The host has restarted. It does not know the connection and answers with RST.
    run(11, calm(), |world| async move {
        let (mut near, _far, b) = pair(world).await;
        world.power_off(b);
        sleep(SECOND).await;
        world.restart(b);
        timeout(SECOND * 3600, near.read(&mut [0])).await.expect_err("a restart says nothing by itself");
        let start = world.now();
        near.write_all(b"hello?").await.expect("it goes into the buffer");
        assert_eq!(
            near.read(&mut [0]).await.expect_err("the peer is gone").kind(),
            ErrorKind::ConnectionReset
        );
        assert_eq!(world.now() - start, ms(20));
    });
}
