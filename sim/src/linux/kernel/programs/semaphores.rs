//! The semaphores of System V. They are lost when their node goes down.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::task::{Poll, Waker};

use libc::{pid_t, sembuf};

use super::ipc::{Object, Objects, Permissions, READ, WRITE, now};
use crate::linux::kernel::Caller;
use crate::linux::kernel::abi::{Flags, Ptr, c_struct, plain, zeroed};
use crate::linux::kernel::failure::{Failure, Result, absent, ensure, errno};
use crate::model::network::Waiters;

const MAX_VALUE: c_int = 32_767;
const MAX_SEMAPHORES: u32 = 32_000;
const MAX_OPERATIONS: u32 = 500;

pub(super) type Semaphores = Objects<Set>;

plain!(sembuf { sem_num, sem_op, sem_flg });

/// On x86-64, an unused word follows each time.
const TIME_WORDS: usize = if cfg!(target_arch = "x86_64") { 2 } else { 1 };

c_struct! {
    /// A `semid64_ds`.
    struct Status {
        permissions: Permissions,
        operated_at: [u64; TIME_WORDS],
        changed_at: [u64; TIME_WORDS],
        size: u64,
        unused: [u64; 2],
    }
}

pub(super) struct Set {
    status: Status,
    semaphores: Vec<Semaphore>,
    waiters: Waiters,
}

#[derive(Clone, Default)]
struct Semaphore {
    value: c_int,
    last_user: pid_t,
    /// What is added when each process ends.
    undo: BTreeMap<pid_t, c_int>,
}

impl Object for Set {
    fn permissions(&self) -> &Permissions {
        &self.status.permissions
    }

    fn size(&self) -> u64 {
        self.status.size
    }
}

impl Set {
    fn wake(&mut self) {
        let mut wakers = Vec::new();
        self.waiters.drain_into(&mut wakers);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Makes all operations, or none.
    fn operate(&mut self, pid: pid_t, operations: &[sembuf]) -> Poll<Result<()>> {
        let mut changed = BTreeMap::new();
        for operation in operations {
            let (index, amount) = (usize::from(operation.sem_num), c_int::from(operation.sem_op));
            let flags = Flags(operation.sem_flg.into());
            let semaphore = changed.entry(index).or_insert_with(|| self.semaphores[index].clone());
            semaphore.value += amount;
            semaphore.last_user = pid;
            if semaphore.value < 0 || (amount == 0 && semaphore.value != 0) {
                ensure(!flags.has(libc::IPC_NOWAIT), libc::EAGAIN)?;
                return Poll::Pending;
            }
            ensure(semaphore.value <= MAX_VALUE, libc::ERANGE)?;
            if flags.has(libc::SEM_UNDO) {
                let undo = semaphore.undo.entry(pid).or_default();
                *undo -= amount;
                ensure(undo.abs() <= MAX_VALUE, libc::ERANGE)?;
            }
        }
        changed.into_iter().for_each(|(index, semaphore)| self.semaphores[index] = semaphore);
        self.status.operated_at[0] = now();
        self.wake();
        Poll::Ready(Ok(()))
    }

    fn assign(&mut self, pid: pid_t, first: usize, values: &[c_int]) -> Result<()> {
        ensure(values.iter().all(|value| (0..=MAX_VALUE).contains(value)), libc::ERANGE)?;
        for (semaphore, &value) in self.semaphores[first..].iter_mut().zip(values) {
            *semaphore = Semaphore { value, last_user: pid, undo: BTreeMap::new() };
        }
        self.status.changed_at[0] = now();
        self.wake();
        Ok(())
    }
}

impl Semaphores {
    /// Takes back the operations with `SEM_UNDO` of a process that has ended.
    pub(super) fn undo(&self, pid: pid_t) {
        for set in self.by_id.borrow_mut().values_mut() {
            for semaphore in &mut set.semaphores {
                semaphore.value =
                    (semaphore.value + semaphore.undo.remove(&pid).unwrap_or(0)).clamp(0, MAX_VALUE);
            }
            set.wake();
        }
    }
}

impl Caller<'_> {
    pub(in crate::linux::kernel) fn semget(&self, key: c_int, count: u32, flags: Flags) -> Result {
        ensure(count <= MAX_SEMAPHORES, libc::EINVAL)?;
        self.kernel.programs.semaphores.get(self.process, key, count.into(), flags, |permissions| {
            let mut status = Status { permissions, size: count.into(), ..zeroed() };
            status.changed_at[0] = now();
            Ok(Set {
                status,
                semaphores: vec![Semaphore::default(); count as usize],
                waiters: Waiters::default(),
            })
        })
    }

    pub(in crate::linux::kernel) async fn semtimedop(
        &self,
        id: c_int,
        operations: Ptr<sembuf>,
        count: u32,
        timeout: Ptr<libc::timespec>,
    ) -> Result<()> {
        ensure(count > 0, libc::EINVAL)?;
        ensure(count <= MAX_OPERATIONS, libc::E2BIG)?;
        let (sets, operations) =
            (&self.kernel.programs.semaphores, self.memory.get_array(operations, count as usize)?);
        let status = sets.at(id)?.status;
        ensure(operations.iter().all(|it| u64::from(it.sem_num) < status.size), libc::EFBIG)?;
        status
            .permissions
            .check(self.process, if operations.iter().any(|it| it.sem_op != 0) { WRITE } else { READ })?;
        let waited = self.wait(self.memory.duration(timeout)?, |cx| {
            let mut set = sets.at(id).or(errno(libc::EIDRM))?;
            let poll = set.operate(self.process.pid, &operations);
            if poll.is_pending() {
                set.waiters.add(cx.waker());
            }
            poll
        });
        match waited.await {
            Err(Failure::Restart) => errno(libc::EINTR),
            waited => ensure(waited?.is_some(), libc::EAGAIN),
        }
    }

    pub(in crate::linux::kernel) fn semctl(
        &self,
        id: c_int,
        index: u32,
        command: c_int,
        argument: u64,
    ) -> Result {
        let (sets, pid) = (&self.kernel.programs.semaphores, self.process.pid);
        match command {
            libc::IPC_RMID | libc::IPC_SET => sets.at(id)?.permissions().check_owner(self.process)?,
            libc::SETVAL | libc::SETALL => sets.at(id)?.permissions().check(self.process, WRITE)?,
            libc::IPC_STAT | libc::GETVAL | libc::GETPID | libc::GETALL => {
                sets.at(id)?.permissions().check(self.process, READ)?
            }
            _ => return absent(format!("semctl with the command {command}"), libc::EINVAL),
        }
        let mut set = sets.at(id)?;
        let index = ensure(u64::from(index) < set.size(), libc::EINVAL).map(|()| index as usize);
        match command {
            libc::GETVAL => return Ok(set.semaphores[index?].value.into()),
            libc::GETPID => return Ok(set.semaphores[index?].last_user.into()),
            libc::GETALL => self
                .memory
                .put_array(argument, &Vec::from_iter(set.semaphores.iter().map(|it| it.value as u16)))?,
            libc::SETVAL => set.assign(pid, index?, &[argument as c_int])?,
            libc::SETALL => {
                let values = self.memory.get_array::<u16>(argument, set.semaphores.len())?;
                set.assign(pid, 0, &Vec::from_iter(values.into_iter().map(c_int::from)))?;
            }
            libc::IPC_STAT => self.memory.put(argument, &set.status)?,
            libc::IPC_SET => set.status.permissions.set(self.process, self.memory.get(argument)?)?,
            _ => {
                set.wake();
                drop(set);
                sets.by_id.borrow_mut().remove(&id);
            }
        }
        Ok(0)
    }
}
