//! Programs with a race between tasks, which fails an assertion with the word `RACE`. `FIXED` selects the corrected ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, RwLock, mpsc, watch};
use tokio::time::{interval, sleep};

pub const MS: Duration = Duration::from_millis(1);

/// Two tasks read and write a counter under separate acquisitions of its lock.
pub async fn counter<const FIXED: bool>() {
    let count = Arc::new(Mutex::new(0));
    let add = async |count: Arc<Mutex<u64>>| {
        for _ in 0..10 {
            if FIXED {
                *count.lock().await += 1;
            } else {
                let seen = *count.lock().await;
                *count.lock().await = seen + 1;
            }
        }
    };
    for task in [(); 2].map(|()| tokio::spawn(add(count.clone()))) {
        task.await.unwrap();
    }
    assert_eq!(*count.lock().await, 20, "RACE");
}

/// Three tasks look for a key under a read lock, and insert it under a write lock.
pub async fn sessions<const FIXED: bool>() {
    let open = async |sessions: Arc<RwLock<BTreeSet<u64>>>| {
        for user in 0..10 {
            sleep(10 * MS).await;
            let is_known = sessions.read().await.contains(&user);
            if !is_known {
                assert!(sessions.write().await.insert(user) || FIXED, "RACE: a user has two sessions");
            }
        }
    };
    let sessions = Arc::default();
    for task in [(); 3].map(|()| tokio::spawn(open(Arc::clone(&sessions)))) {
        task.await.unwrap();
    }
}

/// A TCP server gives each name to one client. It checks under one acquisition, and inserts under the next. With a lock of
/// `STD`, no `.await` lies between the two.
pub async fn registry<const FIXED: bool, const STD: bool>() {
    let listener = TcpListener::bind("0.0.0.0:7").await.unwrap();
    let names = Arc::new(Mutex::new(BTreeMap::new()));
    let std_names = Arc::new(std::sync::Mutex::new(BTreeMap::new()));
    loop {
        let (mut stream, peer) = listener.accept().await.unwrap();
        let (names, std_names) = (names.clone(), std_names.clone());
        tokio::spawn(async move {
            while let Ok(name) = stream.read_u32().await {
                let is_taken = match STD {
                    true => std_names.lock().unwrap().contains_key(&name),
                    false => names.lock().await.contains_key(&name),
                };
                if !is_taken {
                    let owner = match STD {
                        true => std_names.lock().unwrap().insert(name, peer),
                        false => names.lock().await.insert(name, peer),
                    };
                    // The corrected server lets the insertion decide.
                    assert!(owner.is_none() || FIXED, "RACE: a name has two owners");
                }
                stream.write_u8(is_taken.into()).await.unwrap();
            }
        });
    }
}

/// A client of [`registry`] claims a name every 50 ms. The network delays each request differently.
pub async fn claim_names() {
    sleep(100 * MS).await;
    let mut ticks = interval(50 * MS);
    let mut stream = TcpStream::connect("server:7").await.unwrap();
    for name in 0..20 {
        ticks.tick().await;
        stream.write_u32(name).await.unwrap();
        stream.read_u8().await.unwrap();
    }
}

/// A commit wakes two tasks. One applies it, and the other answers from the applied state without waiting for the first.
pub async fn commits<const FIXED: bool>() {
    let (commit, _) = tokio::sync::broadcast::channel::<u64>(16);
    let (applied, mut seen) = watch::channel(0);
    let (mut to_apply, mut to_answer) = (commit.subscribe(), commit.subscribe());
    let (done, mut answers) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Ok(index) = to_answer.recv().await {
            if FIXED {
                seen.wait_for(|applied| *applied >= index).await.unwrap();
            }
            assert!(*seen.borrow() >= index, "RACE: a stale answer");
            done.send(()).await.unwrap();
        }
    });
    sleep(10 * MS).await;
    tokio::spawn(async move {
        while let Ok(index) = to_apply.recv().await {
            applied.send_replace(index);
        }
    });
    let leader = tokio::spawn(async move {
        sleep(10 * MS).await;
        commit.send(1).unwrap();
        answers.recv().await;
    });
    leader.await.unwrap();
}

/// A branch of `select!` receives a message and then takes a lock. If the heartbeat wins in between, the message is lost.
pub async fn forwarder<const FIXED: bool>() {
    let log = Arc::new(Mutex::new(Vec::new()));
    let (sender, mut receiver) = mpsc::channel(16);
    let (for_writer, for_metrics) = (log.clone(), log.clone());
    let writer = tokio::spawn(async move {
        let mut heartbeat = interval(10 * MS);
        loop {
            let next = async {
                let message: u32 = receiver.recv().await?;
                if !FIXED {
                    for_writer.lock().await.push(message);
                }
                Some(message)
            };
            tokio::select! {
                message = next => match message {
                    Some(message) if FIXED => for_writer.lock().await.push(message),
                    Some(_) => {}
                    None => break,
                },
                _ = heartbeat.tick() => {}
            }
        }
    });
    tokio::spawn(async move {
        let mut ticks = interval(10 * MS);
        loop {
            ticks.tick().await;
            std::hint::black_box(for_metrics.lock().await.len());
        }
    });
    tokio::spawn(async move {
        for message in 0..40 {
            sleep(3 * MS).await;
            sender.send(message).await.unwrap();
        }
    });
    writer.await.unwrap();
    assert_eq!(log.lock().await.len(), 40, "RACE: a message is lost");
}
