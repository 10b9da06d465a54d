//! Races and their fixes. The including file chooses the libraries.

use super::sync::atomic::Ordering::SeqCst;
use super::sync::atomic::{AtomicBool, AtomicU64};
use super::sync::{Arc, Mutex, RwLock};
use super::{parking_lot, thread, tokio};

const ATTEMPTS: usize = 20;

/// Two tasks each add one to a counter ten times.
async fn count<T: Send + Sync + 'static>(
    new: fn() -> T,
    add: fn(&T, bool),
    read: fn(&T) -> u64,
    is_fixed: bool,
) {
    for _ in 0..ATTEMPTS {
        let counter = Arc::new(new());
        let adder =
            |counter: Arc<T>| tokio::spawn(async move { (0..10).for_each(|_| add(&counter, is_fixed)) });
        for task in [adder(counter.clone()), adder(counter.clone())] {
            task.await.unwrap();
        }
        assert!(read(&counter) == 20, "an update is lost");
    }
}

pub async fn rwlock(is_fixed: bool) {
    let add = |lock: &RwLock<u64>, is_fixed| {
        if is_fixed {
            return *lock.write().unwrap() += 1;
        }
        let seen = *lock.read().unwrap();
        *lock.write().unwrap() = seen + 1;
    };
    count(|| RwLock::new(0), add, |lock| *lock.read().unwrap(), is_fixed).await;
}

pub async fn watch(is_fixed: bool) {
    use tokio::sync::watch::{Receiver, Sender, channel};
    let add = |(sender, _): &(Sender<u64>, Receiver<u64>), is_fixed| {
        if is_fixed {
            return sender.send_modify(|count| *count += 1);
        }
        let seen = *sender.borrow();
        sender.send_replace(seen + 1);
    };
    count(|| channel(0), add, |(sender, _)| *sender.borrow(), is_fixed).await;
}

pub async fn parking_lot(is_fixed: bool) {
    let add = |lock: &parking_lot::Mutex<u64>, is_fixed| {
        if is_fixed {
            return *lock.lock() += 1;
        }
        let seen = *lock.lock();
        *lock.lock() = seen + 1;
    };
    count(|| parking_lot::Mutex::new(0), add, |lock| *lock.lock(), is_fixed).await;
}

pub async fn atomics(is_fixed: bool) {
    let add = |count: &AtomicU64, is_fixed| match is_fixed {
        true => _ = count.fetch_add(1, SeqCst),
        false => count.store(count.load(SeqCst) + 1, SeqCst),
    };
    count(|| AtomicU64::new(0), add, |count| count.load(SeqCst), is_fixed).await;
}

/// The same race with a single chance, where the others have hundreds.
pub async fn once(is_fixed: bool) {
    let count = Arc::new(AtomicU64::new(0));
    let add = |count: Arc<AtomicU64>| async move {
        match is_fixed {
            true => _ = count.fetch_add(1, SeqCst),
            false => count.store(count.load(SeqCst) + 1, SeqCst),
        }
    };
    for task in [tokio::spawn(add(count.clone())), tokio::spawn(add(count.clone()))] {
        task.await.unwrap();
    }
    assert!(count.load(SeqCst) == 2, "an update is lost");
}

pub async fn threads(is_fixed: bool) {
    for _ in 0..ATTEMPTS {
        let count = Arc::new(Mutex::new(0));
        let adder = |count: Arc<Mutex<u64>>| {
            thread::spawn(move || {
                for _ in 0..10 {
                    if is_fixed {
                        *count.lock().unwrap() += 1;
                    } else {
                        let seen = *count.lock().unwrap();
                        *count.lock().unwrap() = seen + 1;
                    }
                }
            })
        };
        for thread in [adder(count.clone()), adder(count.clone())] {
            thread.join().unwrap();
        }
        assert!(*count.lock().unwrap() == 20, "an update is lost");
    }
}

/// A task checks a flag and then waits, while another sets the flag and wakes all who wait. The race is a deadlock.
pub async fn notify(is_fixed: bool) {
    for _ in 0..ATTEMPTS {
        let shared = Arc::new((AtomicBool::new(false), tokio::sync::Notify::new()));
        let other = shared.clone();
        let waiter = tokio::spawn(async move {
            let (is_set, notify) = &*other;
            if is_fixed {
                let notified = notify.notified();
                if !is_set.load(SeqCst) {
                    notified.await;
                }
            } else if !is_set.load(SeqCst) {
                notify.notified().await;
            }
        });
        let waker = tokio::spawn(async move {
            shared.0.store(true, SeqCst);
            shared.1.notify_waiters();
        });
        waiter.await.unwrap();
        waker.await.unwrap();
    }
}
