//! What processes do with each other. Only executables have several.

use std::ptr::null_mut;
use std::thread;

use libc::*;

use crate::calls::{Answer, Fd, Plain, milliseconds};

/// Runs `main` in a child, which exits with its result.
fn child(main: impl FnOnce() -> c_int) -> pid_t {
    match call!(fork()).unwrap() {
        // SAFETY: ends the child, whose values belong to the parent.
        0 => unsafe { _exit(main()) },
        pid => pid as pid_t,
    }
}

fn sleeper() -> pid_t {
    child(|| call!(pause()).map_or(0, |_| 1))
}

fn status(pid: pid_t) -> Answer<c_int> {
    let mut status = 0;
    call!(waitpid(pid, &raw mut status, __WALL)).map(|_| status)
}

fn end(pid: pid_t) -> Answer<c_int> {
    call!(kill(pid, SIGKILL)).and_then(|_| status(pid))
}

executable_probe!(calls_reach_a_live_child, |t| {
    let (pid, mut limit, mut set) = (sleeper(), [99_u64, 100], [0_u64; 16]);
    t.say("limit", call!(syscall(SYS_prlimit64, pid, RLIMIT_NOFILE, &raw const limit, 0_usize)));
    limit = [0; 2];
    t.say("read", (call!(syscall(SYS_prlimit64, pid, RLIMIT_NOFILE, 0_usize, &raw mut limit)), limit));
    t.say(
        "niceness",
        [call!(setpriority(PRIO_PROCESS, pid as id_t, 19)), call!(getpriority(PRIO_PROCESS, pid as id_t))],
    );
    t.say(
        "policy",
        [
            call!(syscall(SYS_sched_setscheduler, pid, SCHED_BATCH, &0)),
            call!(syscall(SYS_sched_getscheduler, pid)),
        ],
    );
    t.say("no processor", call!(syscall(SYS_sched_setaffinity, pid, 128, &raw const set)));
    t.say("affinity", call!(syscall(SYS_sched_getaffinity, pid, 128, &raw mut set)).is_ok());
    t.say("disk", [call!(syscall(SYS_ioprio_set, 1, pid, 3 << 13)), call!(syscall(SYS_ioprio_get, 1, pid))]);
    t.say("gone", (end(pid), call!(syscall(SYS_sched_getscheduler, pid))));
});

executable_probe!(a_pidfd_signals_and_awaits_its_process, |t| {
    let pid = sleeper();
    let (fd, mut info) =
        (Fd::own(call!(syscall(SYS_pidfd_open, pid, O_NONBLOCK)).unwrap()), siginfo_t::zeroed());
    let mut wait =
        || call!(waitid(P_PIDFD, fd.number() as id_t, &raw mut info, WEXITED)).map(|_| info.si_code);
    let send = || call!(syscall(SYS_pidfd_send_signal, fd.number(), SIGTERM, 0_usize, 0));
    t.say("alive", (fd.poll(POLLIN, 0), wait(), fd.read(8), fd.control(F_GETFD, 0)));
    t.say("ended", (send(), fd.gets_input(), wait()));
    t.say("gone", (send(), wait(), call!(syscall(SYS_pidfd_open, pid, 0))));
});

executable_probe!(a_tracer_reads_the_registers_of_a_stopped_child, |t| {
    let (pid, mut registers) = (sleeper(), [0_u64; size_of::<user_regs_struct>() / 8]);
    let mut room = [registers.as_mut_ptr() as u64, size_of_val(&registers) as u64];
    let stack_pointer = if cfg!(target_arch = "x86_64") { 19 } else { 31 };
    let request = |request, data: *mut u64| call!(ptrace(request, pid, NT_PRSTATUS as usize, data));
    t.say("too early", request(PTRACE_GETREGSET, room.as_mut_ptr()));
    t.say("attached", request(PTRACE_ATTACH, null_mut()).and_then(|_| status(pid)));
    t.say("as a set", (request(PTRACE_GETREGSET, room.as_mut_ptr()), room[1]));
    #[cfg(target_arch = "x86_64")]
    t.say("read", request(PTRACE_GETREGS, registers.as_mut_ptr()));
    t.say(
        "its stack is a copy of this one",
        registers[stack_pointer].abs_diff(registers.as_ptr() as u64) < 1 << 16,
    );
    t.say("released", (request(PTRACE_DETACH, null_mut()), end(pid)));
});

executable_probe!(a_subreaper_adopts_orphans, |t| {
    t.say("set", call!(prctl(PR_SET_CHILD_SUBREAPER, 1_usize)));
    let [reader, writer] = Fd::pipe(0);
    let parent = child(|| (child(|| reader.read(1).map_or(1, |_| 7)) < 0).into());
    t.say("children", (status(parent), writer.write("x"), status(-1), status(-1)));
});

executable_probe!(a_clone_may_share_descriptors, |t| {
    let fd = Fd::counter(0, 0);
    let pid =
        call!(syscall(SYS_clone, CLONE_FILES as usize, 0_usize, 0_usize, 0_usize, 0_usize)).unwrap() as pid_t;
    if pid == 0 {
        _ = call!(syscall(SYS_exit, dup2(fd.number(), 77)));
    }
    t.say("no ordinary child", call!(waitpid(pid, null_mut(), 0)));
    t.say("shared", (status(pid), call!(close(77))));
});

executable_probe!(semaphores_wait_and_are_undone, |t| {
    let id = call!(semget(IPC_PRIVATE, 2, 0o600)).unwrap() as c_int;
    let change = |amounts: [i16; 2], flags: c_int| {
        let mut all = [0, 1].map(|index| sembuf {
            sem_num: index,
            sem_op: amounts[usize::from(index)],
            sem_flg: flags as i16,
        });
        call!(semop(id, all.as_mut_ptr(), 2))
    };
    let values = || [0, 1, 2].map(|index| call!(semctl(id, index, GETVAL)));
    t.say("set", [40_000, 3].map(|value| call!(semctl(id, 0, SETVAL, value))));
    t.say("all or none", (change([-1, -1], IPC_NOWAIT), values()));
    let pid = child(|| change([-2, 1], SEM_UNDO).and(call!(pause())).map_or(0, |_| 1));
    t.say("woken", (change([-1, -1], 0), values()));
    t.say("undone", (end(pid), values()));
    t.say("removed", (call!(semctl(id, 0, IPC_RMID)), change([1, 1], 0)));
});

executable_probe!(a_mutex_with_priority_inheritance_excludes, |t| {
    let (mut kind, mut lock) = ([0_u64; 1], PTHREAD_MUTEX_INITIALIZER);
    call!(pthread_mutexattr_setprotocol(kind.as_mut_ptr().cast(), PTHREAD_PRIO_INHERIT)).unwrap();
    t.say("created", call!(pthread_mutex_init(&raw mut lock, kind.as_ptr().cast())));
    let lock = &raw mut lock as usize;
    let visit = || {
        let locked = call!(pthread_mutex_lock(lock as _));
        t.say("enters", locked);
        t.say("leaves", call!(nanosleep(&milliseconds(2), null_mut())));
        assert_eq!(call!(pthread_mutex_unlock(lock as _)), Ok(0));
    };
    thread::scope(|scope| _ = [(); 4].map(|()| scope.spawn(visit)));
    t.say("free", call!(pthread_mutex_trylock(lock as _)));
});

executable_probe!(limits_on_memory_and_timers_of_processor_time_hold, |t| {
    for resource in [RLIMIT_AS, RLIMIT_DATA] {
        let limited = child(|| {
            call!(setrlimit(resource, &rlimit { rlim_cur: 1 << 30, rlim_max: 1 << 30 })).unwrap();
            [20, 31]
                .into_iter()
                .filter(|bits| std::hint::black_box(Vec::<u8>::new()).try_reserve(1 << bits).is_ok())
                .sum()
        });
        t.say("reserved", status(limited));
    }
    let profiled = child(|| {
        call!(syscall(SYS_setitimer, ITIMER_PROF, &[0_i64, 0, 0, 1000], 0_usize)).unwrap();
        while call!(getppid()).is_ok() {}
        0
    });
    t.say("profiled", status(profiled));
});

probe!(settings_are_read_back, |t| {
    let control = |option, value: usize| call!(prctl(option, value, 0_usize, 0_usize, 0_usize));
    for [set, get] in [[PR_SET_KEEPCAPS, PR_GET_KEEPCAPS], [PR_SET_DUMPABLE, PR_GET_DUMPABLE]] {
        t.say("flag", [0, 1, 5].map(|value| [control(get, 0), control(set, value), control(get, 0)]));
    }
    t.say("slack", [control(PR_SET_TIMERSLACK, 777), control(PR_GET_TIMERSLACK, 0)]);
    t.say("no such capability", control(PR_CAPBSET_READ, 63));
    let (mut word, add) = (5, FUTEX_OP(FUTEX_OP_ADD, 3, FUTEX_OP_CMP_EQ, 5));
    t.say(
        "futex",
        (
            call!(syscall(SYS_futex, &0, FUTEX_WAKE_OP | FUTEX_PRIVATE_FLAG, 1, 1_usize, &raw mut word, add)),
            word,
        ),
    );
});

executable_probe!(a_fork_shares_a_written_page, |t| {
    let size = call!(sysconf(_SC_PAGESIZE)).unwrap();
    // SAFETY: writes to the middle one of three new pages, which thus becomes a mapping of its own.
    let page = unsafe {
        let page = mmap(null_mut(), 3 * size, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0).add(size);
        assert_eq!(mprotect(page, size, PROT_READ | PROT_WRITE), 0);
        page.cast::<u8>().write_volatile(1);
        page as usize
    };
    let shared_kilobytes = || {
        let all = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let own = all.split_once(&format!("{page:x}-")).unwrap().1;
        own.split_whitespace().skip_while(|word| *word != "Shared_Dirty:").nth(1).unwrap().parse().unwrap()
    };
    t.say("shared", status(child(shared_kilobytes)));
});
