//! The transfer of data: order, completeness, flow control and congestion control.

use super::*;

#[test]
fn writer_waits_for_its_reader() {
    run(12, calm(), |world| async move {
        let (mut near, mut far, _) = pair(world).await;
        let mut written = 0;
        let block = pattern(10_000);
        while let Ok(count) = timeout(SECOND * 10, near.write(&block)).await {
            written += count.expect("open");
        }
        assert_eq!(written, 2 * 65_536, "one full buffer at each end");
        let events = world.events();
        sleep(SECOND * 3600).await;
        assert!(world.events() - events < 10, "a waiting stream causes no events");
        let mut buffer = vec![0; 65_536];
        far.read_exact(&mut buffer).await.expect("open");
        near.write_all(&buffer).await.expect("there is room again");
        timeout(SECOND, near.write(b"x")).await.expect_err("and now there is none");
    });
}

#[test]
fn lost_window_update_is_recovered_by_a_probe() {
    run(13, calm(), |world| async move {
        let (mut near, mut far, b) = pair(world).await;
        let whole = pattern(300_000);
        let expected = whole.clone();
        let writing = task::spawn(async move { near.write_all(&whole).await });
        sleep(SECOND * 10).await;
        world.rule(Rule::new(Fate::Drop).from(b).kind("tcp ack").first(1));
        let (got, error) = read_all_of(&mut far, 300_000).await;
        assert_eq!((got == expected, error), (true, None));
        writing.await.expect("runs").expect("written");
        assert!(sent(world, "tcp probe") > 0);
    });
}

async fn read_all_of(stream: &mut TcpStream, length: usize) -> (Vec<u8>, Option<ErrorKind>) {
    let mut bytes = vec![0; length];
    let error = stream.read_exact(&mut bytes).await.err().map(|error| error.kind());
    (bytes, error)
}

#[test]
fn writer_without_space_learns_that_its_reader_is_gone() {
    let ends = |death: fn(World, NodeId)| {
        run(14, calm(), |world| async move {
            let (mut near, far, b) = pair(world).await;
            timeout(SECOND, near.write_all(&pattern(200_000))).await.expect_err("the peer does not read");
            let start = world.now();
            death(world, b);
            let error = near.write_all(b"x").await.expect_err("the peer is gone");
            drop(far);
            (error.kind(), (world.now() - start).as_secs())
        })
    };
    assert_eq!(ends(World::crash), (ErrorKind::ConnectionReset, 0));
    assert_eq!(ends(World::power_off), (ErrorKind::TimedOut, 120));
    let lost = |world: World, b| {
        world.rule(Rule::new(Fate::Drop).kind("tcp rst").first(1));
        world.crash(b);
    };
    assert_eq!(ends(lost), (ErrorKind::ConnectionReset, 0), "detected by a probe after 200 ms");
}

#[test]
fn short_reads_and_writes_follow_short_io() {
    let counts = |short_io| {
        run(15, Config { short_io, ..calm() }, |world| async move {
            let (mut near, mut far, _) = pair(world).await;
            let (mut writes, mut reads) = (0, 0);
            for _ in 0..100 {
                let mut left = &pattern(1000)[..];
                while !left.is_empty() {
                    let count = near.write(left).await.expect("open");
                    left = &left[count..];
                    writes += 1;
                }
                sleep(SECOND).await;
                let mut got = Vec::with_capacity(1000);
                while got.len() < 1000 {
                    far.read_buf(&mut got).await.expect("open");
                    reads += 1;
                }
                assert_eq!(got, pattern(1000));
            }
            (writes, reads)
        })
    };
    assert_eq!(counts(Ratio::ZERO), (100, 100));
    let (writes, reads) = counts(Ratio::percent(50));
    assert!((150..400).contains(&writes) && (150..400).contains(&reads), "{writes} writes, {reads} reads");
}

#[test]
fn data_arrives_intact_over_a_link_with_faults() {
    let calm_link = LinkConfig::with_latency(Latency::Uniform(ms(1), ms(10)));
    let terrible = LinkConfig {
        loss: Ratio::percent(10),
        duplicate: Ratio::percent(10),
        corrupt: Ratio::percent(5),
        reorder: Ratio::percent(20),
        ..calm_link.clone()
    };
    let size = 2_000_000;
    let config = |link: &LinkConfig| Config { link: link.clone(), ..Config::default() };
    let (calm, short, few) = exchange(16, config(&calm_link), size);
    let (stormy, long, many) = exchange(16, config(&terrible), size);
    calm.unwrap();
    stormy.unwrap();
    let least = 2 * (size as u64).div_ceil(1460);
    assert!((least..least + least / 5).contains(&few), "{few} segments where {least} suffice");
    assert!(many > few + few / 10, "{many} segments over a bad link, {few} over a good one");
    assert!(long > short * 10, "faults cause delay: {long:?} compared with {short:?}");
}

#[test]
fn congestion_control_adapts_to_the_bandwidth() {
    let bandwidth = Some(Bandwidth { bytes_per_second: 1_000_000, queue_bytes: 30_000 });
    let link = LinkConfig { bandwidth, ..LinkConfig::with_latency(Latency::Constant(ms(5))) };
    let (outcome, time, segments) = exchange(17, Config { link, ..calm() }, 1_000_000);
    outcome.unwrap();
    let least = 2 * 1_000_000_u64.div_ceil(1460);
    assert!(segments < least * 2, "{segments} segments where {least} suffice");
    assert!(time > SECOND && time < SECOND * 60, "{time:?}");
}

#[test]
fn timeout_shrinks_again_after_messages_were_held_up() {
    run(22, calm(), |world| async move {
        let (mut near, mut far, b) = pair(world).await;
        near.set_nodelay(true).expect("open");
        let mut request = async || {
            near.write_all(b"x").await.expect("open");
            far.read_exact(&mut [0]).await.expect("open");
            sleep(ms(200)).await;
        };
        world.hold(HERE, b);
        let release = async {
            sleep(15 * SECOND).await;
            world.release(HERE, b);
        };
        futures::future::join(request(), release).await;
        for _ in 0..10 {
            request().await;
        }
        let start = world.now();
        world.partition(&[HERE], &[b]);
        let heal = async {
            sleep(ms(500)).await;
            world.heal();
        };
        futures::future::join(request(), heal).await;
        assert!(world.now() - start < 2 * SECOND, "{:?}", world.now() - start);
    });
}

#[test]
fn timeout_adapts_when_the_link_becomes_slow() {
    for delay in [100, 200, 400, 800].map(ms) {
        run(21, calm(), |world| async move {
            let (mut near, mut far, _) = pair(world).await;
            near.set_nodelay(true).expect("open");
            sleep(SECOND).await;
            world.links(LinkConfig::with_latency(Latency::Uniform(delay, delay + ms(10))));
            let start = world.now();
            let writing = task::spawn(async move { near.write_all(&pattern(1_000_000)).await });
            assert!(read_all(&mut far).await == (pattern(1_000_000), None));
            writing.await.expect("runs").expect("written");
            // The buffers of native nodes allow 64 KiB in a round trip.
            let round_trips = (world.now() - start).div_duration_f64(2 * delay);
            assert!(round_trips < 22.0, "{round_trips} round trips of {delay:?} each way");
            assert!(sent(world, "tcp data") < 730, "{} segments", sent(world, "tcp data"));
        });
    }
}

#[test]
fn small_writes_are_combined_unless_nodelay_is_set() {
    let segments = |nodelay| {
        run(21, calm(), |world| async move {
            let (mut near, mut far, _) = pair(world).await;
            near.set_nodelay(nodelay).expect("open");
            assert_eq!(near.nodelay().expect("open"), nodelay);
            for _ in 0..10 {
                near.write_all(b"x").await.expect("open");
            }
            far.read_exact(&mut [0; 10]).await.expect("open");
            sent(world, "tcp data")
        })
    };
    assert_eq!((segments(false), segments(true)), (2, 10));
}
