//! Describes where the threads of a program that hangs are, from their native stacks or from the dump of a runtime.

use std::collections::BTreeMap;

use stormglass_checker::Sort;
use stormglass_sim::process::ThreadState;

use super::{Frame, GO_STANDARD};

/// The frames that are shown of a thread.
const SHOWN_FRAMES: usize = 8;

/// Returns the lines of the stacks. Threads at the same place share theirs.
pub(crate) fn describe_threads(threads: &[ThreadState]) -> Vec<String> {
    let mut groups: BTreeMap<Vec<String>, Vec<&ThreadState>> = BTreeMap::new();
    for thread in threads {
        let frames = super::frames(thread);
        // Of the libraries, only the function that the program has called matters.
        let first = frames.iter().position(Frame::is_own).map_or(0, |own| own.saturating_sub(1));
        let end = frames.iter().rposition(Frame::is_own).map_or(frames.len(), |own| own + 1);
        let lines = frames[first..end].iter().take(SHOWN_FRAMES).map(|frame| format!("    {frame}"));
        groups.entry(lines.collect()).or_default().push(thread);
    }
    let mut groups = Vec::from_iter(groups);
    groups.order_by_key(|(_, threads)| threads[0].tid);
    let mut all = Vec::new();
    for (lines, threads) in groups {
        let head = |it: &&ThreadState| {
            format!("thread {} ({}) in {}", it.tid, it.name, it.call.unwrap_or("its own code"))
        };
        all.push(Vec::from_iter(threads.iter().map(head)).join(", "));
        all.extend(lines);
    }
    all
}

/// Returns the lines of the distinct stacks in what Go prints at SIGQUIT, without the frames of its standard library.
pub(crate) fn describe_goroutines(dump: &[String]) -> Vec<String> {
    let mut stacks: Vec<Vec<String>> = Vec::new();
    for goroutine in dump.chunk_by(|_, next| !next.starts_with("goroutine ")) {
        let Some((head, rest)) = goroutine.split_first().filter(|(head, _)| head.starts_with("goroutine "))
        else {
            continue;
        };
        // Each frame has a line with its call, and an indented one with its place.
        let frames = rest.windows(2).filter_map(|lines| {
            let (function, _arguments) = lines[0].rsplit_once('(').filter(|_| lines[0].ends_with(')'))?;
            let package = function.split(['.', '/']).next()?;
            let source = lines[1].split_whitespace().next().map(str::to_owned);
            let frame = Frame { function: function.to_owned(), source };
            (!GO_STANDARD.split(' ').any(|name| name == package)).then(|| format!("    {frame}"))
        });
        let frames = Vec::from_iter(frames.take(SHOWN_FRAMES));
        if !frames.is_empty() && stacks.iter().all(|known| known[1..] != frames) {
            let state = head
                .split_once('[')
                .map_or("", |(_, state)| state)
                .split([',', ']'])
                .next()
                .unwrap_or_default();
            stacks.push([vec![format!("a goroutine in {state}")], frames].concat());
        }
    }
    stacks.concat()
}

/// Returns the lines about the main thread in what the JVM prints at SIGQUIT.
pub(crate) fn describe_java_main(dump: &[String]) -> Vec<String> {
    let main =
        dump.iter().skip_while(|line| !line.starts_with("\"main\"")).take_while(|line| !line.is_empty());
    let frames = main.filter(|line| line.trim_start().starts_with("at ")).take(SHOWN_FRAMES);
    let mut lines = Vec::from_iter(frames.map(|line| format!("    {}", line.trim_start())));
    if !lines.is_empty() {
        lines.insert(0, "thread main".to_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_goroutines_are_shown_once_and_without_the_standard_library() {
        let waiter = "[semacquire, 2 minutes]:\nsync.(*Mutex).Lock(...)\n    /go/src/sync/mutex.go:90\n\
            a.org/db/store.(*Log).Close(0xc0, {0x1, 0x2})\n    /src/log.go:31 +0x5f\ncreated by main.main\n    /main.go:3\n";
        let dump = format!(
            "SIGQUIT: quit\n\ngoroutine 0 [idle]:\nruntime.futex()\n    /go/a.s:5\n\ngoroutine 1 {waiter}\ngoroutine 9 {waiter}"
        );
        let lines = describe_goroutines(&Vec::from_iter(dump.lines().map(str::to_owned)));
        assert_eq!(lines, ["a goroutine in semacquire", "    store.(*Log).Close (log.go:31)"]);
    }
}
