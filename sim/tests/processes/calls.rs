//! Calls of libc that C code and some crates make: their answers are those of the node, and depend on the seed alone.

use std::ffi::{CStr, c_int, c_long, c_uint};
use std::fs;
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::time::Duration;

use stormglass_sim::time;

use crate::run;

unsafe extern "C" {
    fn arc4random() -> c_uint;
    fn arc4random_uniform(limit: c_uint) -> c_uint;
    fn clock() -> c_long;
}

/// Reads the beginning of a file through a stream of C.
fn read_stream(path: &CStr) -> Vec<u8> {
    let mut bytes = vec![0; 4];
    // SAFETY: a valid path, mode and buffer, and an open stream.
    unsafe {
        let stream = libc::fopen(path.as_ptr(), c"r".as_ptr());
        assert!(!stream.is_null(), "{path:?}");
        let count = libc::fread(bytes.as_mut_ptr().cast(), 1, bytes.len(), stream);
        assert_eq!(libc::fclose(stream), 0);
        bytes.truncate(count);
    }
    bytes
}

/// Returns the addresses of all interfaces.
fn addresses() -> Vec<[u8; 4]> {
    let mut found = Vec::new();
    // SAFETY: reads a list that libc provides, whose addresses are those of IPv4.
    unsafe {
        let mut list = std::ptr::null_mut();
        assert_eq!(libc::getifaddrs(&raw mut list), 0);
        let mut next = list;
        while let Some(entry) = next.as_ref() {
            found.push((*entry.ifa_addr.cast::<libc::sockaddr_in>()).sin_addr.s_addr.to_ne_bytes());
            next = entry.ifa_next;
        }
        libc::freeifaddrs(list);
    }
    found
}

/// Returns what calls say that would differ between two runs on a machine.
fn answers() -> String {
    // SAFETY: calls with valid arguments, or without any.
    let (process, thread, random, name, system) = unsafe {
        let mut names: libc::utsname = std::mem::zeroed();
        assert_eq!(libc::uname(&raw mut names), 0);
        let mut used: libc::rusage = std::mem::zeroed();
        let before = clock();
        assert_eq!(libc::getrusage(libc::RUSAGE_SELF, &raw mut used), 0);
        let micros = used.ru_utime.tv_sec * 1_000_000 + used.ru_utime.tv_usec;
        assert!(used.ru_maxrss == 0 && (before..=clock()).contains(&micros), "{before} {micros}");
        assert_eq!(libc::syscall(libc::SYS_gettid), libc::c_long::from(libc::gettid()));
        assert!(arc4random_uniform(6) < 6);
        let [name, system] = [&names.nodename, &names.release]
            .map(|text| CStr::from_ptr(text.as_ptr()).to_string_lossy().into_owned());
        (libc::getpid(), libc::gettid(), arc4random(), name, system)
    };
    assert_eq!((process, name.as_str(), system.as_str()), (thread, "node", "6.1.0"));
    let other = std::thread::spawn(|| {
        // SAFETY: only returns a number.
        unsafe { libc::gettid() }
    });
    let other = other.join().unwrap();
    assert_ne!(other, thread);
    format!("{process} {other} {random} {:?} {:?}", read_stream(c"/dev/urandom"), addresses())
}

#[test]
fn what_libc_says_depends_on_the_seed_alone() {
    let once = |seed| {
        run(seed, |world| async move {
            let node = world.process("node", || fs::write("answers", answers()).unwrap());
            time::sleep(Duration::from_secs(1)).await;
            let answers = world.disk(node, |disk| disk.content("answers")).unwrap();
            panic!("{}", String::from_utf8(answers).unwrap());
        })
    };
    let first = once(1).unwrap_err();
    assert!(first.contains("[[127, 0, 0, 1], [10, 0, 0, "), "{first}");
    assert_eq!(first, once(1).unwrap_err());
    assert_ne!(first, once(2).unwrap_err());
}

/// Reserves space, sets a time, and sleeps, by functions that std does not call for files or threads.
fn use_the_disk() {
    fs::write("file", "text").unwrap();
    let file = fs::File::options().write(true).open("file").unwrap();
    // SAFETY: an open file.
    let reserve = |offset, length| unsafe { libc::posix_fallocate(file.as_raw_fd(), offset, length) };
    assert_eq!([reserve(0, 100), reserve(-1, 9), reserve(1, i64::MAX)], [0, libc::EINVAL, libc::EFBIG]);
    assert_eq!(file.metadata().unwrap().len(), 100);
    file.set_modified(std::time::SystemTime::UNIX_EPOCH).unwrap();
    let before = std::time::Instant::now();
    // SAFETY: only waits.
    unsafe { libc::sleep(3) };
    assert_eq!(before.elapsed().as_secs(), 3);
}

#[test]
fn c_code_uses_the_disk_and_the_clock_of_the_node() {
    let result = run(1, |world| async move {
        let node = world.process("node", use_the_disk);
        time::sleep(Duration::from_secs(10)).await;
        assert!(!world.is_up(node));
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn streams_of_c_are_on_the_disk_of_the_node() {
    let result = run(1, |world| async move {
        // SAFETY: valid texts, and a stream that is open.
        let node = world.process("node", || unsafe {
            assert!(libc::fopen(c"missing".as_ptr(), c"r".as_ptr()).is_null());
            let stream = libc::fopen(c"log".as_ptr(), c"w".as_ptr());
            libc::fputs(c"line".as_ptr(), stream);
            assert_eq!(libc::fclose(stream), 0);
        });
        time::sleep(Duration::from_secs(1)).await;
        assert_eq!(world.disk(node, |disk| disk.content("log").unwrap().to_vec()), b"line");
    });
    assert!(result.is_ok(), "{result:?}");
}

/// Returns the first number of `drand48`. Compares later ones with those of libc, from a state of the caller.
fn numbers_of_48_bits() -> f64 {
    let mut state = [0x330e, 7, 0];
    // SAFETY: valid states, and functions that only return numbers.
    unsafe {
        let first = libc::drand48();
        libc::srand48(7);
        for _ in 0..3 {
            assert_eq!(libc::drand48(), libc::erand48(state.as_mut_ptr()));
            assert_eq!(libc::lrand48(), libc::nrand48(state.as_mut_ptr()));
            assert_eq!(libc::mrand48(), libc::jrand48(state.as_mut_ptr()));
        }
        let before = libc::seed48([1, 2, 3].as_mut_ptr()).cast::<[u16; 3]>().read();
        assert_eq!((before, libc::lrand48()), (state, libc::nrand48([1, 2, 3].as_mut_ptr())));
        // 3 x 5 + 7
        libc::lcong48([5, 0, 0, 3, 0, 0, 7].as_mut_ptr());
        assert_eq!(libc::drand48(), 22.0 / (1_u64 << 48) as f64);
        first
    }
}

#[test]
fn each_process_has_the_same_sequence_of_c() {
    // SAFETY: only return numbers, or set one.
    let three = || unsafe { [libc::rand(), libc::rand(), libc::rand()] };
    let result = run(1, move |world| async move {
        let main = move || {
            let first = three();
            std::thread::sleep(Duration::from_secs(1));
            let second = three();
            assert_ne!(first, second);
            // SAFETY: as above.
            unsafe { libc::srand(1) };
            assert_eq!((first, second), (three(), three()));
            fs::write("numbers", format!("{first:?} {second:?} {:?}", numbers_of_48_bits())).unwrap();
        };
        let nodes = [world.process("a", main), world.process("b", main)];
        time::sleep(Duration::from_secs(5)).await;
        let [a, b] = nodes.map(|node| world.disk(node, |disk| disk.content("numbers")).unwrap());
        assert_eq!(a, b);
    });
    assert!(result.is_ok(), "{result:?}");
}

/// Sets what belongs to a thread of the kernel, and reads it after others have run.
fn keep_own_settings(name: &CStr, signal: c_int) {
    // SAFETY: valid pointers, and this thread.
    unsafe {
        let thread = libc::pthread_self();
        assert_eq!(libc::pthread_setname_np(thread, name.as_ptr()), 0);
        let mut set: libc::sigset_t = std::mem::zeroed();
        libc::sigaddset(&raw mut set, signal);
        assert_eq!(libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, null_mut()), 0);
        std::thread::sleep(Duration::from_secs(1));
        let mut read = [0; 16];
        assert_eq!(libc::pthread_getname_np(thread, read.as_mut_ptr(), read.len()), 0);
        assert_eq!(CStr::from_ptr(read.as_ptr()), name);
        assert_eq!(libc::sigprocmask(libc::SIG_UNBLOCK, &raw const set, &raw mut set), 0);
        let blocked = [libc::SIGUSR1, libc::SIGUSR2].map(|signal| libc::sigismember(&raw const set, signal));
        assert_eq!(blocked, [libc::SIGUSR1, libc::SIGUSR2].map(|other| c_int::from(other == signal)));
    }
}

extern "C" fn exits(_: c_int) {
    std::process::exit(7);
}

#[test]
fn each_thread_has_its_own_name_and_signals() {
    let result = run(1, |world| async move {
        let node = world.process("node", || {
            let other = std::thread::spawn(|| keep_own_settings(c"other", libc::SIGUSR2));
            keep_own_settings(c"main", libc::SIGUSR1);
            other.join().unwrap();
            // SAFETY: the handler may run anywhere.
            unsafe {
                libc::signal(libc::SIGUSR1, exits as *const () as libc::sighandler_t);
                libc::pthread_kill(libc::pthread_self(), libc::SIGUSR1);
            }
        });
        time::sleep(Duration::from_secs(5)).await;
        assert!(!world.is_up(node));
        assert!(world.errors().join("").contains("exit code 7"), "{:?}", world.errors());
    });
    assert!(result.is_ok(), "{result:?}");
}
