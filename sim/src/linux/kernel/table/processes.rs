//! The calls for processes, their users, scheduling and memory.

use super::row::calls;
use crate::linux::kernel::abi::Ptr;
use crate::linux::kernel::credentials::Id::{Group, User};
use crate::linux::kernel::failure::{Failure, Result};
use crate::linux::kernel::scheduling::priority_range;

/// The answer to a call that needs the registers or the address space of the caller: its entrance makes it.
const ENTRANCE: Result = Err(Failure::Native);

calls! { |sys|
    /// Namespaces, `CLONE_PARENT`, and threads with their own descriptor table or working directory
    /// are unsupported.
    Exec clone(_flags: u64) => ENTRANCE;
    #[cfg(target_arch = "x86_64")]
    Exec fork | vfork() => ENTRANCE;
    /// Programs for the host's architecture, and scripts. The bits setuid and setgid have no effect, as with `nosuid`.
    Exec execve | execveat(_path: u64) => ENTRANCE;
    Exec exit | exit_group | set_tid_address | set_robust_list | get_robust_list(_first: u64) => ENTRANCE;
    Exec rt_sigreturn() => ENTRANCE;
    /// Gets and sets the FS and GS base registers. The simulated CPU has neither shadow stacks nor
    /// AMX.
    #[cfg(target_arch = "x86_64")]
    Exec arch_prctl(_option: u64) => ENTRANCE;
    Full wait4(pid, status, options, usage).await;
    Full waitid(kind, id, info, options, usage).await;
    /// Linked processes get `ENOSYS`.
    Partial pidfd_open(pid, flags);
    Exec pidfd_send_signal(fd, signal, info, flags);
    /// Attaching, which stops all threads of the process; reading the general-purpose registers; detaching.
    Exec ptrace(request, tid, address, data);
    Full getpid() => Ok(i64::from(sys.process.pid));
    Full gettid() => Ok(i64::from(sys.thread.tid));
    Full getppid() => Ok(i64::from(sys.process.family.parent.get()));
    Full getpgid(pid) => Ok(i64::from(sys.process_of(pid)?.family.group.get()));
    Full getsid(pid) => Ok(i64::from(sys.process_of(pid)?.family.session.get()));
    Full setpgid(pid, group);
    Full setsid();
    /// Supports thread names, the parent-death signal, subreapers, capabilities, timer slack, and
    /// the dumpable, no-new-privileges and no-huge-pages flags. Other options, such as seccomp, are
    /// unsupported (`EINVAL`).
    Partial prctl(option, second, third).await;
    /// Only `ADDR_NO_RANDOMIZE`, which is always set.
    Partial personality(persona);

    Full getuid() => Ok(i64::from(sys.ids(User).real));
    Full getgid() => Ok(i64::from(sys.ids(Group).real));
    Full geteuid() => Ok(i64::from(sys.ids(User).effective));
    Full getegid() => Ok(i64::from(sys.ids(Group).effective));
    Full getresuid(real, effective, saved) => sys.getresid(User, [real, effective, saved]);
    Full getresgid(real, effective, saved) => sys.getresid(Group, [real, effective, saved]);
    Full getgroups(room, out);
    /// All threads of a process have the same users, groups and capabilities, as libc arranges.
    Exec setuid(id) => sys.setid(User, id);
    Exec setgid(id) => sys.setid(Group, id);
    Exec setreuid(real, effective) => sys.setreid(User, real, effective);
    Exec setregid(real, effective) => sys.setreid(Group, real, effective);
    Exec setresuid(real, effective, saved) => sys.setresid(User, real, effective, saved);
    Exec setresgid(real, effective, saved) => sys.setresid(Group, real, effective, saved);
    Exec setfsuid(id) => sys.setfsid(User, id);
    Exec setfsgid(id) => sys.setfsid(Group, id);
    Exec setgroups(count, list);
    Full capget(header, out);
    Exec capset(header, sets);

    /// The limits on locked memory and pending signals are never reached. A linked process cannot lower those on memory,
    /// CPU time and threads.
    Partial prlimit64(pid, resource, new, old);
    Full getrlimit(resource, out) => sys.prlimit64(0, resource, Ptr::NULL, out);
    Full setrlimit(resource, new) => sys.prlimit64(0, resource, new, Ptr::NULL);
    /// Reports CPU time (all as user time), voluntary context switches, and the largest resident
    /// set size sampled so far. Other counters are 0.
    Partial getrusage(who, out).await;
    Full times(out).await;
    Full uname(out);
    /// The load averages are 0.
    Partial sysinfo(out);
    Full getrandom(out, length, flags);

    Full sched_yield().await;
    Full sched_getaffinity(tid, size, out);
    Full sched_setaffinity(tid, size, set);
    Full getcpu(processor, node);
    Full getpriority(which, who);
    /// The seed decides the order of threads, and any order is possible with any priorities.
    Full setpriority(which, who, niceness);
    Full ioprio_get(which, who);
    Full ioprio_set(which, who, priority);
    Full sched_getscheduler(tid);
    /// Real-time policies are unsupported (`EPERM`), as in a container.
    Partial sched_setscheduler(tid, policy, priority);
    Full sched_getparam(tid, out: Ptr<i32>) => sys.task(tid).and_then(|_| sys.memory.put(out, &0));
    Full sched_setparam(tid, priority) => sys.sched_setscheduler(tid, sys.sched_getscheduler(tid)? as i32, priority);
    Full sched_get_priority_min(policy) => Ok(*priority_range(policy)?.start());
    Full sched_get_priority_max(policy) => Ok(*priority_range(policy)?.end());
    Full sched_rr_get_interval(tid, out);

    Full brk | membarrier(_first: u64) => ENTRANCE;
    /// `MADV_FREE` discards the pages immediately. Injecting memory errors (`MADV_HWPOISON`) is
    /// unsupported.
    Partial madvise(_address: u64, _length: u64, advice) => sys.madvise(advice);
    /// No page is ever swapped out.
    Exec mincore(_address: u64, _length: u64) => ENTRANCE;
    /// No page is ever swapped out.
    Full mlock | mlock2 | munlock(_address: u64, _length: u64) => if sys.process.is_linked() { Ok(0) } else { ENTRANCE };
    /// No page is ever swapped out.
    Full mlockall | munlockall() => Ok(());
    Exec process_vm_readv(pid, own: Ptr<_>, own_count, other: Ptr<_>, other_count, flags) =>
        sys.process_vm(pid, &sys.memory.buffers(own, own_count)?, &sys.memory.buffers(other, other_count)?, flags, false);
    Exec process_vm_writev(pid, own: Ptr<_>, own_count, other: Ptr<_>, other_count, flags) =>
        sys.process_vm(pid, &sys.memory.buffers(own, own_count)?, &sys.memory.buffers(other, other_count)?, flags, true);
    /// System V IPC objects are lost when the node goes down. Listing them is unsupported.
    Exec shmget(key, length, flags);
    Exec shmat(id, address, flags);
    Exec shmdt(address);
    Exec shmctl(id, command, status);
    /// System V IPC objects are lost when the node goes down. Listing them is unsupported.
    Exec semget(key, count, flags);
    Exec semop(id, operations, count) => sys.semtimedop(id, operations, count, Ptr::NULL).await;
    Exec semtimedop(id, operations, count, timeout).await;
    Exec semctl(id, index, command, argument);
}
