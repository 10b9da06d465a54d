//! Keys, values and clocks that code forgets about.

use stormglass_sim::rand::below;
use stormglass_sim::time::ClockFault;
use stormglass_sim::{Config, NodeId, World};

const LONG: &str = match str::from_utf8(&[b'k'; 3000]) {
    Ok(text) => text,
    Err(_) => "",
};

/// Keys that programs seldom get: empty, long, and with characters that paths, formats and terminals use.
pub const KEYS: [&str; 5] = ["", " ", "../a\\\"b\"", "ключ\0\r\n", LONG];

/// Returns a value that contains `unique`: often as it is, sometimes between unusual characters, or with many more.
pub fn value(unique: &str) -> String {
    match below(6) {
        0 => format!("{unique}{}", "x".repeat(5000)),
        1 => format!("\0\n{unique}\u{10ffff}\""),
        _ => unique.to_owned(),
    }
}

/// Sets each wall clock to a moment up to two seconds before a counter of seconds, milli-, micro- or nanoseconds since 1970
/// needs its 32nd or 33rd bit. The end of a storm corrects the clocks.
pub fn start_clocks(world: World, nodes: &[NodeId]) {
    let stream = world.stream("clocks");
    let now = (Config::default().epoch + world.now()).as_nanos() as i64;
    for node in nodes {
        let (unit, bits) = (1000_i64.pow(stream.below(4) as u32), 31 + stream.below(2));
        let overflow = unit << bits;
        world.skew(*node, ClockFault::Offset(overflow - stream.below(2_000_000_000) as i64 - now));
    }
}
