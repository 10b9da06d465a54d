//! Input that programs forget about: empty files and lines, a last line without a newline, long lines and words,
//! repeated lines, and files with the same name. Splits, chunks and memory have any size.

use std::time::Duration;

use stormglass_harness::{Stage, Story};
use stormglass_mapreduce::app::{alike, boundaries};
use stormglass_mapreduce::message::Bytes;
use stormglass_sim::World;

use super::cluster::Cluster;
use super::setup::{Setup, between};

pub(super) fn stories() -> Vec<Story> {
    let stories = [
        Story::new("mapreduce/odd_input", "The output for unusual files is that of a sequential run", run),
        Story::new("mapreduce/sorted", "The parts of a sort begin at its boundaries, and are balanced", sort),
    ];
    // An unfair schedule can make the only worker give up.
    stories.map(Story::requires_fair_schedule).into()
}

fn line(world: World) -> String {
    let draw = world.stream("odd lines");
    let letters = |count| (0..count).map(|_| char::from(b'a' + draw.below(3) as u8)).collect::<String>();
    match draw.below(13) {
        0 => String::new(),
        1 => "\0 ключ\tsea\u{10ffff}“Über”世界𐐷".to_owned(),
        // Around the length whose encoding needs a second byte.
        2 => letters(127 + draw.below(3)),
        3 => format!("{} sea", letters(draw.below(600))),
        // Equal in their first eight bytes.
        4 | 5 => format!("seafarer{}", letters(draw.below(4))),
        // Equal if they are filled up with zeros.
        6 | 7 => format!("a{}", "\0".repeat(draw.below(9) as usize)),
        8 => "sea".to_owned(),
        9 => "Sea, sea's 4seas_SEA\r".to_owned(),
        10 => "\r".to_owned(),
        _ => letters(draw.below(12)),
    }
}

fn draw(stage: &Stage) -> Setup {
    let (world, draw) = (stage.world(), stage.world().stream("sizes"));
    let mut setup = Setup::new(stage, 2);
    // One name is the end of another.
    for path in stage.each("odd files", ["0.txt", "in/a/b/2.txt", "in/a b", "in/яключ", "in/ключ"]) {
        let lines: Vec<String> = (0..1 + draw.below(10)).map(|_| line(world)).collect();
        let end = if draw.below(3) == 0 { "\n" } else { "" };
        setup.files.push((path.to_owned(), (lines.join("\n") + end).into_bytes()));
    }
    setup.files.push(("in/empty".to_owned(), Vec::new()));
    (setup.workers, setup.reduces) = (1 + draw.below(3) as usize, 1 + draw.below(4) as u32);
    setup.split = draw.log_uniform(60.0, 1000.0) as u64;
    setup.memory = draw.log_uniform(100.0, 1e5) as usize;
    setup.chunk = draw.log_uniform(30.0, 500.0) as usize;
    setup.fan_in = 2 + draw.below(20) as usize;
    setup.costs = between(0, 5);
    setup
}

async fn run(stage: Stage) {
    let mut setup = draw(&stage);
    if stage.world().stream("no input").below(10) == 0 {
        setup.files.iter_mut().for_each(|(_, content)| content.clear());
    }
    match stage.world().stream("application").below(5) {
        0 => {}
        1 | 2 => (setup.app, setup.args) = ("grep", vec![Bytes(b"sea".to_vec())]),
        _ => {
            setup.files.iter_mut().for_each(|(path, _)| *path = path.replace(' ', "\n"));
            (setup.app, setup.args) = ("indexer", alike(setup.files.iter().map(|(path, _)| path.as_str())));
        }
    }
    let (is_grep, reduces, mut files) = (setup.app == "grep", setup.reduces, setup.files.clone());
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(Duration::from_secs(120)).await;

    files.sort();
    for reduce in (0..reduces).filter(|_| is_grep) {
        let output = cluster.probe.ghost(|ghost| ghost.visible(reduce).map(<[u8]>::to_vec)).flatten();
        let output = String::from_utf8(output.unwrap_or_default()).unwrap_or_default();
        let mut input = files.iter().flat_map(|(path, content)| {
            let lines = str::from_utf8(content).unwrap_or_default().split_terminator('\n');
            lines.map(move |line| format!("{path}:{line}"))
        });
        let is_ordered = output.split_terminator('\n').all(|found| input.any(|line| line == found));
        stage.claim(is_ordered, "grep keeps the order of files and lines", || format!("{output:?}"));
    }
}

async fn sort(stage: Stage) {
    let (mut setup, draw) = (draw(&stage), stage.world().stream("boundaries"));
    setup.reduces += 1;
    let lines = setup.files.iter().flat_map(|(_, content)| content.split_inclusive(|byte| *byte == b'\n'));
    let mut keys: Vec<Vec<u8>> =
        lines.map(|line| line.strip_suffix(b"\n").unwrap_or(line).to_vec()).collect();
    keys.sort_unstable();
    keys.dedup();
    let mut sample = keys.clone();
    draw.shuffle(&mut sample);
    // A user may give the boundaries in any order, and those for more parts than the job has.
    let parts = setup.reduces + draw.below(2) as u32;
    let starts = boundaries(sample, parts);
    (setup.app, setup.args) = ("sort", starts.clone());
    draw.shuffle(&mut setup.args);
    let reduces = setup.reduces;
    let cluster = Cluster::new(&stage, setup);
    cluster.finish(Duration::from_secs(120)).await;

    // A reduced run may have too few keys for all parts.
    if keys.len() < parts as usize {
        return;
    }
    for reduce in 0..reduces {
        let output = cluster.probe.ghost(|ghost| ghost.visible(reduce).map(<[u8]>::to_vec)).flatten();
        let output = output.unwrap_or_default();
        let mut lines: Vec<&[u8]> = output.split_inclusive(|byte| *byte == b'\n').collect();
        lines.dedup();
        let start = reduce.checked_sub(1).and_then(|before| starts.get(before as usize));
        let first = lines.first().and_then(|line| line.strip_suffix(b"\n"));
        stage.claim(
            start.is_none_or(|start| Some(&start.0[..]) == first),
            "a part begins at its boundary",
            || format!("part {reduce} begins with {first:?}, and not with {start:?}"),
        );
        let is_balanced = lines.len().abs_diff(keys.len() / parts as usize) <= 1;
        stage.claim(
            is_balanced || (parts > reduces && reduce + 1 == reduces),
            "the parts are balanced",
            || format!("part {reduce} of {parts} has {} of {} keys", lines.len(), keys.len()),
        );
    }
}
