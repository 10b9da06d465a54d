//! The *erasure code* of the cache nodes: a chunk is split into four parts, and a fifth has their parity. Any four of the five
//! give the chunk, so neither a slow cache node nor a lost one delays a read.

use bytes::Bytes;
use stormglass_base::fnv::fnv64;

use crate::message::{Name, Stripe};

/// The number of stripes of a chunk.
pub const STRIPES: usize = 5;

/// The number of stripes that give the chunk.
pub const ENOUGH: usize = STRIPES - 1;

/// The stripes that are known, by their numbers.
pub type Known = [Option<Stripe>; STRIPES];

/// Splits a chunk.
pub fn encode(chunk: &Bytes) -> [Stripe; STRIPES] {
    let (length, part) = (chunk.len() as u32, chunk.len().div_ceil(ENOUGH));
    let mut parity = vec![0; part];
    std::array::from_fn(|index| {
        if index == ENOUGH {
            return Stripe { length, part: std::mem::take(&mut parity).into() };
        }
        let mut bytes =
            chunk[(index * part).min(chunk.len())..((index + 1) * part).min(chunk.len())].to_vec();
        bytes.resize(part, 0);
        add(&mut parity, &bytes);
        Stripe { length, part: bytes.into() }
    })
}

/// Returns each chunk to which four of the known stripes lead. There are several if all five are known and one of them is
/// wrong.
pub fn decode(known: &Known) -> impl Iterator<Item = Bytes> + '_ {
    (0..STRIPES).filter_map(|without| decode_without(known, without))
}

fn decode_without(known: &Known, without: usize) -> Option<Bytes> {
    let others = || (0..STRIPES).filter(move |index| *index != without).map(|index| known[index].as_ref());
    let first = others().next()??;
    let (length, part) = (first.length as usize, first.part.len());
    let mut parity = vec![0; part];
    for stripe in others() {
        let stripe = stripe.filter(|stripe| stripe.length == first.length && stripe.part.len() == part)?;
        add(&mut parity, &stripe.part);
    }
    if length > part * ENOUGH {
        return None;
    }
    let mut chunk = Vec::with_capacity(part * ENOUGH);
    for (index, stripe) in known[..ENOUGH].iter().enumerate() {
        // The parity of the others is the part that is left out.
        chunk.extend(if index == without { &parity } else { &stripe.as_ref()?.part[..] });
    }
    chunk.truncate(length);
    Some(chunk.into())
}

fn add(sum: &mut [u8], part: &[u8]) {
    sum.iter_mut().zip(part).for_each(|(sum, byte)| *sum ^= byte);
}

/// Returns the cache nodes for the stripes of a chunk, in their order. A node that is added or removed changes the place of few
/// stripes (*rendezvous hashing*).
pub fn places(caches: &[String], name: Name) -> Vec<&str> {
    let mut caches: Vec<&str> = caches.iter().map(String::as_str).collect();
    caches.sort_by_cached_key(|cache| fnv64(&[cache.as_bytes(), &name.0].concat()));
    caches.iter().copied().cycle().take(if caches.is_empty() { 0 } else { STRIPES }).collect()
}
