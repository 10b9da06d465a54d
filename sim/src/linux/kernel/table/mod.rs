//! Maps each system call to its handler or, if it is unsupported, to the error that it returns. A
//! test generates `docs/reference/system-calls.md` from this table.

mod absent;
mod files;
mod frequent;
mod processes;
#[cfg(test)]
mod reference;
mod row;
mod sockets;
mod waiting;

use super::failure::{Failure, Result, absent, errno, refuse};
use super::{Call, Caller};
pub(crate) use frequent::Blocking;
use row::{Row, Support};

/// The number of calls of the simulated version of Linux. Programs do without later ones.
const CALLS: usize = 451;

#[derive(Clone, Copy)]
enum Part {
    Files,
    Sockets,
    Waiting,
    Processes,
    Absent,
}

const PARTS: [(Part, &[&[Row]]); 5] = [
    (Part::Files, files::ROWS),
    (Part::Sockets, sockets::ROWS),
    (Part::Waiting, waiting::ROWS),
    (Part::Processes, processes::ROWS),
    (Part::Absent, absent::ROWS),
];

/// The rows by number.
static INDEX: [Option<(Part, &Row)>; CALLS] = {
    let mut index = [None; CALLS];
    let mut parts = PARTS.as_slice();
    while let [(part, lines), later @ ..] = parts {
        let mut lines = *lines;
        while let [rows, later @ ..] = lines {
            let mut rows = *rows;
            while let [row, later @ ..] = rows {
                assert!(index[row.call.id() as usize].replace((*part, row)).is_none(), "a call has two rows");
                rows = later;
            }
            lines = later;
        }
        parts = later;
    }
    index
};

fn find(call: Call) -> Option<(Part, &'static Row)> {
    *INDEX.get(call.number as usize)?
}

/// Returns the number of a call's arguments; `None` if it has no row of its own.
pub(crate) fn argument_count(call: Call) -> Option<usize> {
    find(call).map(|(_, row)| row.arguments)
}

impl Caller<'_> {
    /// Answers a system call. Those that allocators make, such as `mmap` without a file, do not allocate.
    pub(crate) async fn call(&self, call: &Call) -> Result {
        let call = call.modern();
        let Some((part, row)) = find(call) else { return errno(libc::ENOSYS) };
        if !matches!(row.support, Support::Full | Support::Partial) {
            self.check_support(row)?;
        }
        let began = self.kernel.files.time_if_mapped();
        if began.is_some() && !self.process.is_linked() && self.signal_stores_without_space() {
            return errno(libc::EINTR);
        }
        let result = match part {
            Part::Files => files::answer(self, row.call, &call.arguments).await,
            Part::Sockets => sockets::answer(self, row.call, &call.arguments).await,
            Part::Waiting => waiting::answer(self, row.call, &call.arguments).await,
            Part::Processes => processes::answer(self, row.call, &call.arguments).await,
            Part::Absent => absent::answer(self, row.call, &call.arguments).await,
        };
        // A call in which no time has passed may come from a memory allocator, which must not be re-entered.
        if let Some(now) =
            began.and_then(|began| self.kernel.files.time_if_mapped().filter(|now| *now > began))
        {
            self.kernel.files.write_back_mappings(now);
            self.signal_stores_without_space();
        }
        if !matches!(result, Err(Failure::Native)) {
            crate::engine::with_world(|world| world.activity.system_calls += 1);
        }
        result
    }

    /// Fails unless a call is simulated for this kind of process.
    #[cold]
    fn check_support(&self, row: &Row) -> Result<()> {
        let is_linked = self.process.is_linked();
        match row.support {
            Support::Full | Support::Partial => Ok(()),
            Support::Exec if !is_linked => Ok(()),
            _ if self.process.is_test() => Err(Failure::Native),
            Support::Exec => refuse(format!(
                "the system call {}: a linked process cannot make it; use `World::exec`",
                row.call
            )),
            Support::Optional(number) => errno(number),
            Support::Absent(number) => absent(format!("the system call {}", row.call), number),
        }
    }
}
