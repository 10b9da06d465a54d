//! Tests of the protocol without a world.

use bytes::Bytes;
use proptest::prelude::*;
use stormglass_base::encoding::decode;
use stormglass_base::storage::journal::Logged;

use super::chunk::{decrypt, encrypt, name, open, seal};
use super::image::{Directory, Layer, flatten};
use super::lru::Lru;
use super::roots::Origin;
use super::stripes::{self, Known, STRIPES};
use crate::bugs::Bugs;
use crate::message::{Manifest, Name, Publish, WriteId};

#[test]
fn the_key_of_a_chunk_follows_from_its_content_and_the_salt() {
    let (key, sealed) = seal(b"content", &[1; 32]);
    assert_eq!(seal(b"content", &[1; 32]), (key, sealed.clone()));
    assert_eq!(open(&sealed, &key), b"content");
    assert_ne!(seal(b"content", &[2; 32]).1, sealed);
    assert_ne!(seal(b"Content", &[1; 32]).0, key);
}

#[test]
fn only_the_owner_reads_secrets() {
    let text = encrypt(b"secret", &[1; 32], [9; 12]);
    assert_eq!(decrypt(&text, &[1; 32]).as_deref(), Some(&b"secret"[..]));
    assert_eq!(decrypt(&text, &[2; 32]), None);
    let mut changed = text.clone();
    changed[15] ^= 1;
    assert_eq!(decrypt(&changed, &[1; 32]), None);
    assert_eq!(decrypt(b"short", &[1; 32]), None);
}

#[test]
fn upper_layers_replace_and_remove_files() {
    let file =
        |path: &str, content: Option<&str>| (path.to_owned(), content.map(|text| text.as_bytes().to_vec()));
    let base = Layer::from([file("a", Some("one")), file("b", Some("two")), file("c", Some("three"))]);
    let top = Layer::from([file("a", Some("four")), file("b", None)]);
    let (image, place) = flatten(&[base.clone(), top], 8, 0, Bugs::NONE);
    let read = |start: u64, length: u64| &image[start as usize..(start + length) as usize];
    let directory: Directory = decode(read(place.start, place.length)).unwrap();
    let files: Vec<_> =
        directory.iter().map(|(path, at)| (path.as_str(), read(at.start, at.length))).collect();
    assert_eq!(files, [("a", &b"four"[..]), ("c", b"three")]);
    let (other, _) = flatten(&[base], 8, 1, Bugs::NONE);
    assert_eq!(image[..16], other[..16], "images share the chunks of their common layers");
}

proptest! {
    #[test]
    fn four_of_five_stripes_give_the_chunk(chunk: Vec<u8>, lost in 0..STRIPES) {
        let chunk = Bytes::from(chunk);
        let mut known: Known = stripes::encode(&chunk).map(Some);
        known[lost] = None;
        prop_assert_eq!(stripes::decode(&known).collect::<Vec<_>>(), [chunk]);
        known[(lost + 1) % STRIPES] = None;
        prop_assert_eq!(stripes::decode(&known).count(), 0);
    }
}

#[test]
fn one_wrong_stripe_of_five_does_no_harm() {
    let chunk = Bytes::from("some content");
    let mut known: Known = stripes::encode(&chunk).map(Some);
    known[1].as_mut().unwrap().part = Bytes::from("???");
    assert!(stripes::decode(&known).any(|found| found == chunk));
    known[2].as_mut().unwrap().length = 1000;
    assert!(stripes::decode(&known).all(|found| found != chunk));
}

#[test]
fn few_stripes_move_when_a_cache_node_is_added() {
    let caches: Vec<String> = (0..20).map(|n| format!("cache{n}")).collect();
    let moved = (0..100_u8).map(|n| {
        let [before, after] = [19, 20].map(|count| stripes::places(&caches[..count], Name([n; 32])));
        after.iter().filter(|cache| !before.contains(cache)).count()
    });
    assert!((1..60).contains(&moved.sum::<usize>()), "of 500, and 25 are expected");
    assert_eq!(stripes::places(&caches[..2], Name([0; 32])).len(), STRIPES);
    assert_eq!(stripes::places(&[], Name([0; 32])).len(), 0);
}

#[test]
fn a_cache_forgets_what_was_not_used() {
    let mut cache = Lru::new(6);
    for key in 0..3 {
        cache.insert(key, Bytes::from("ab"));
    }
    assert!(cache.get(0).is_some());
    cache.insert(3, Bytes::from("a"));
    assert_eq!([0, 1, 2, 3].map(|key| cache.get(key).is_some()), [true, false, true, true]);
    cache.insert(0, Bytes::from("too long"));
    assert_eq!([0, 1, 2, 3].map(|key| cache.get(key).is_some()), [false; 4]);
}

fn publish(root: u64, number: u64, chunk: Name) -> Publish {
    let manifest = Manifest { root, chunks: vec![chunk], secrets: Vec::new() };
    Publish { id: WriteId { session: 1, number }, function: "f".into(), manifest }
}

#[test]
fn images_in_use_move_and_the_former_root_is_deleted() {
    let mut origin = Origin::new(Bugs::NONE);
    origin.begin_root([1; 32]);
    let [old, new] = ["old", "new"].map(Bytes::from);
    for sealed in [&old, &new] {
        assert!(!origin.put(1, Name([0; 32]), sealed.clone()), "a wrong name");
        assert!(origin.put(1, name(sealed), sealed.clone()));
    }
    assert!(origin.publish(publish(1, 1, name(&old))) && origin.publish(publish(1, 2, name(&new))));
    assert!(origin.publish(publish(1, 1, name(&old))), "it was executed");
    assert!(!origin.publish(publish(1, 3, Name([0; 32]))), "a chunk is missing");

    origin.begin_root([2; 32]);
    assert!(!origin.publish(publish(1, 3, name(&old))), "the root is retired");
    assert!(origin.move_image() && !origin.move_image());
    origin.expire();
    assert_eq!(origin.expired(), [1]);
    assert_eq!(origin.read(1, name(&old)), Some(old.clone()));
    assert!(!origin.delete(1), "a function reads from it");
    origin.expire();
    let mut again = Origin::new(Bugs::NONE);
    origin.snapshot().into_iter().for_each(|record| again.replay(record));
    assert!(again.delete(1));
    assert_eq!((again.read(1, name(&old)), again.read(2, name(&old))), (None, None));
    assert_eq!(again.damaged(), None);
    assert_eq!(again.read(2, name(&new)), Some(new));
    again.begin_root([3; 32]);
    assert_eq!(again.active().map(|active| active.root), Some(2), "there is nothing to delete");
}
