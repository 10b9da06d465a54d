//! Gives this program a preemption point before and after each of its atomic operations, without building it again.
//!
//! [`functions`] selects the code that gets points, and [`sites`] finds the operations in it. [`rewrite`] replaces each by
//! a jump to a *stub*, which calls the [`routines`] that count points. The search happens before the first fork, and
//! each fork that runs processes only writes the jumps. The workers of a test share its result through the [`cache`].

mod cache;
mod compression;
mod folded;
mod functions;
mod image;
mod line_table;
mod rewrite;
mod routines;
mod sites;

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::sync::OnceLock;

use self::functions::Functions;
use self::image::Image;
use self::rewrite::{Patch, Patches, Rewriter};
use self::sites::Finder;
use crate::guard;
use crate::linux::interpose::points::Search;
use crate::linux::syscall::page_size;

/// The changes of this program's code, or why there are none.
type Plan = Result<Patches, &'static str>;

static PLAN: OnceLock<Plan> = OnceLock::new();

/// Finds the atomic operations of this program and writes their stubs. This changes no existing code.
pub(crate) fn find_points(has_compiled_points: bool, search: Search) {
    let prepare = || {
        routines::prepare().ok_or("this CPU lacks the instruction `xsave`")?;
        let stored =
            (search == Search::OncePerProgram).then(|| cache::stored(|| plan(has_compiled_points).ok()));
        // A search that has failed is repeated here, for its error.
        match stored.flatten().and_then(Patches::with_stubs_in_place) {
            Some(patches) => Ok(patches),
            None => plan(has_compiled_points)?
                .with_stubs_in_place()
                .ok_or("this host does not let a program create code"),
        }
    };
    PLAN.get_or_init(|| guard::unguarded(prepare));
}

fn plan(has_compiled_points: bool) -> Plan {
    let image = Image::of_this_program().ok_or("the file of this program cannot be read")?;
    let functions = Functions::of(&image).ok_or("this program has no symbols; build it without `strip`")?;
    let mut rewriter =
        Rewriter::near(&image).ok_or("there is no free memory near the code of this program")?;
    let finder = Finder::new(&image, &functions);
    for function in functions.all() {
        let gets_points =
            !has_compiled_points && finder.may_have_sites(function) && functions.gets_points(function);
        let treatment = functions.treatment(function);
        if (gets_points || treatment.is_some())
            && let Some(body) = finder.decode(function, gets_points)
        {
            rewriter.rewrite(&body, treatment);
        }
    }
    rewriter.finish().ok_or("this program has too many atomic operations")
}

/// Writes the jumps into the code of this fork, in which no other thread may run.
///
/// # Errors
/// Why the program has no points.
pub(crate) fn place_points() -> Result<(), &'static str> {
    const FORBIDDEN: &str = "this host does not let a program change its code through /proc/self/mem";
    let patches = PLAN.get().expect("every fork is prepared").as_ref().map_err(|why| *why)?;
    // A fork server has written them for all its forks. The last one tells, since all are written at once.
    if patches.jumps.last().is_none_or(|patch| patch.is_in_place()) {
        return Ok(());
    }
    let memory = OpenOptions::new().write(true).open("/proc/self/mem").or(Err(FORBIDDEN))?;
    // A program has thousands of jumps, so those on one page share a system call.
    let page = |patch: &Patch| patch.address / page_size() as usize;
    let mut joined = patches.jumps.chunk_by(|one, other| page(one) == page(other)).map(Patch::joining);
    joined.try_for_each(|patch| memory.write_all_at(&patch.bytes, patch.address as u64)).or(Err(FORBIDDEN))
}

/// Moves the state of a thread that has faulted in a stub to the original instruction, where it can be unwound.
pub(crate) fn leave_stub(state: &mut libc::mcontext_t) {
    let address = &mut state.gregs[libc::REG_RIP as usize];
    if let Some(Ok(patches)) = PLAN.get()
        && let Some(origin) = patches.origin_of(*address as usize)
    {
        *address = origin as i64;
    }
}
