use std::collections::BTreeSet;

use stormglass_base::storage::journal::Logged;

use super::ring::{PARTITIONS, Ring, merge, next_change, partition, position, start};
use super::tree::{LEVELS, ROOT, Tree, leaf};
use super::{Record, Storage, hand_off};
use crate::bugs::Bugs;
use crate::message::{Change, Dot, Membership, Object, Put, Version};

fn version(entries: &[(u64, u64)]) -> Version {
    Version(entries.iter().copied().collect())
}

fn put(object: &Object, node: u64, context: &Version, value: &str) -> Object {
    let mut object = object.clone();
    object.put(node, context, value.into(), Bugs::NONE);
    object
}

fn join(one: &Object, other: &Object) -> Object {
    let mut object = one.clone();
    object.join(other, Bugs::NONE);
    object
}

/// The example of section 4.4: D1 to D5 in Figure 3, with the nodes Sx = 1, Sy = 2 and Sz = 3.
#[test]
fn versions_branch_and_are_merged_as_in_figure_3() {
    let d1 = put(&Object::default(), 1, &Version::default(), "D1");
    let d2 = put(&d1, 1, &d1.context, "D2");
    assert_eq!((d2.values(), &d2.context), (vec!["D2"], &version(&[(1, 2)])));
    let (d3, d4) = (put(&d2, 2, &d2.context, "D3"), put(&d2, 3, &d2.context, "D4"));
    let siblings = join(&d3, &d4);
    assert_eq!(siblings.values(), ["D3", "D4"]);
    assert_eq!(siblings.context, version(&[(1, 2), (2, 1), (3, 1)]));
    let d5 = put(&d4, 1, &siblings.context, "D5");
    assert_eq!(d5.context, version(&[(1, 3), (2, 1), (3, 1)]));
    assert_eq!(join(&d3, &d5), d5);
}

#[test]
fn a_put_replaces_only_what_its_client_has_read() {
    let first = put(&Object::default(), 1, &Version::default(), "a");
    let both = put(&first, 1, &Version::default(), "b");
    assert_eq!(both.values(), ["a", "b"], "both clients have written through the same coordinator");
    assert_eq!(put(&both, 1, &first.context, "c").values(), ["b", "c"]);
    assert_eq!(put(&both, 2, &Version::default(), "a").values(), ["a", "b"], "equal values are one");
}

#[test]
fn the_order_of_joins_does_not_matter() {
    let base = put(&Object::default(), 1, &Version::default(), "base");
    let a = put(&base, 1, &base.context, "a");
    let b = put(&base, 2, &Version::default(), "b");
    let c = put(&b, 3, &b.context, "c");
    for [x, y, z] in [[&a, &b, &c], [&c, &a, &b], [&b, &c, &a], [&c, &b, &a]] {
        let all = join(&join(x, y), z);
        assert_eq!(all.values(), ["a", "c"]);
        assert_eq!(all, join(x, &join(y, z)));
        assert_eq!(all, join(&all, x));
    }
}

fn members(names: &[&str]) -> Membership {
    names.iter().map(|name| (name.to_string(), Change { number: 1, is_member: true })).collect()
}

#[test]
fn a_new_node_takes_partitions_and_moves_no_others() {
    let before = Ring::new(&members(&["a", "b", "c", "d"]));
    let after = Ring::new(&members(&["a", "b", "c", "d", "e"]));
    let mut owned = 0;
    for partition in 0..PARTITIONS {
        let (before, after) = (before.preference_list(partition), after.preference_list(partition));
        assert_eq!(before.iter().collect::<BTreeSet<_>>().len(), 4);
        let without: Vec<&String> = after.iter().filter(|node| *node != "e").collect();
        assert_eq!(without, before.iter().collect::<Vec<_>>());
        owned += usize::from(after[..3].contains(&"e".to_owned()));
    }
    // Three of five own a partition.
    assert!((20..=55).contains(&owned), "the new node owns {owned} of {PARTITIONS} partitions");
    assert!(before.preference_list(PARTITIONS).is_empty());
    assert_ne!(before.id, after.id);
}

#[test]
fn partitions_divide_the_ring() {
    for number in 0..PARTITIONS {
        assert_eq!(partition(start(number)), number);
        assert_eq!(partition(start(number + 1).wrapping_sub(1)), number);
    }
    let used: BTreeSet<u32> = (0..1000).map(|key| partition(position(&key.to_string()))).collect();
    assert_eq!(used.len(), PARTITIONS as usize);
}

#[test]
fn the_last_change_of_a_node_counts() {
    let mut known = members(&["a"]);
    assert_eq!(next_change(&known, "a", true), None);
    let leaves = next_change(&known, "a", false).unwrap();
    assert_eq!(leaves, Change { number: 2, is_member: false });
    assert!(merge(&mut known, &[("a".to_owned(), leaves)].into()));
    assert!(!merge(&mut known, &members(&["a"])), "it is older");
    assert_eq!(known["a"], leaves);
    assert_eq!(next_change(&known, "b", false), None);
    assert_eq!(next_change(&known, "b", true), Some(Change { number: 1, is_member: true }));
}

#[test]
fn trees_lead_to_the_leaves_that_differ() {
    let (mut one, mut other) = (Tree::default(), Tree::default());
    let leaves: Vec<u32> = (0..100).map(|key| leaf(position(&format!("{key}")))).collect();
    for (hash, leaf) in (1..).zip(&leaves) {
        one.toggle(*leaf, hash);
        other.toggle(*leaf, hash);
    }
    assert_eq!(one, other);
    other.toggle(leaves[0], 1000);
    other.toggle(leaves[1], 1001);
    assert_ne!(one.root(), other.root());
    let mut places = vec![ROOT];
    for _ in 0..LEVELS {
        places = one.differing(&places, &other.below(&places));
    }
    assert_eq!(places.into_iter().collect::<BTreeSet<_>>(), leaves[..2].iter().copied().collect());
    other.toggle(leaves[0], 1000);
    other.toggle(leaves[1], 1001);
    assert_eq!(one, other);
    assert!(one.below(&[u32::MAX, 300]).is_empty(), "a leaf has no children");
}

/// Creates a node of the ring of a, b, c and d, of which three own each key.
fn node(name: &str, id: u64) -> Storage {
    let mut storage = Storage::new(name.into(), id, 3, Bugs::NONE);
    storage.learn(&members(&["a", "b", "c", "d"]));
    storage
}

fn request(key: &str) -> Put {
    Put { key: key.into(), context: Version::default(), value: "v".into(), is_forwarded: false }
}

#[test]
fn an_object_is_deleted_when_all_owners_have_it() {
    let (owners, others) =
        (node("a", 1).preference_list("k").0.to_vec(), node("a", 1).preference_list("k").1.to_vec());
    let mut holder = node(&others[0], 7);
    let (dot, object) = holder.put(&request("k"));
    assert_eq!((dot, holder.counts()), (Dot { replica: 7, number: 1 }, (1, 1)));
    assert_eq!(holder.receivers().iter().collect::<BTreeSet<_>>(), owners.iter().collect());

    let (ring, offered) = (holder.ring(), holder.next_offer(&owners[0]));
    assert_eq!(offered, [("k".to_owned(), object.clone())].into());
    let contexts = [("k".to_owned(), object.context.clone())].into();
    let mut owner = node(&owners[0], 1);
    assert_eq!(owner.wanted(ring + 1, &contexts), None);
    assert_eq!(owner.wanted(ring, &contexts), Some(vec!["k".to_owned()]));
    assert!(owner.store("k", &object).is_some());
    assert!(owner.store("k", &object).is_none());
    assert_eq!((owner.wanted(ring, &contexts), owner.counts()), (Some(vec![]), (1, 0)));

    assert_eq!(holder.has_received(&owners[0], ring, &offered, 8), (vec![], None));
    assert!(holder.next_offer(&owners[0]).is_empty());
    assert_eq!(holder.has_received(&owners[1], ring + 1, &offered, 8), (vec![], None));
    holder.has_received(&owners[1], ring, &offered, 8);
    // Before the last owner has it, the object changes: all may lack that.
    let (_, changed) = holder.put(&request("k"));
    assert_eq!(holder.has_received(&owners[2], ring, &offered, 8), (vec![], None));
    assert_eq!(holder.receivers().len(), 3);

    let offered = [("k".to_owned(), changed)].into();
    owners[..2].iter().for_each(|owner| _ = holder.has_received(owner, ring, &offered, 8));
    let deleted = vec!["k".to_owned()];
    let record = Record::Deleted(deleted.clone(), 8);
    assert_eq!(holder.has_received(&owners[2], ring, &offered, 8), (deleted, Some(record)));
    assert_eq!((holder.counts(), holder.tree(partition(position("k"))).map(Tree::root)), ((0, 0), Some(0)));
    assert_eq!(holder.put(&request("k")).0, Dot { replica: 8, number: 1 });
}

#[test]
fn an_owner_that_leaves_hands_off_and_a_new_one_keeps() {
    let mut storage = node("a", 1);
    let keys: Vec<String> = (0..40).map(|key| key.to_string()).collect();
    keys.iter().for_each(|key| _ = storage.put(&request(key)));
    let (all, foreign) = storage.counts();
    assert!(all == 40 && (1..30).contains(&foreign), "{foreign} of {all} keys belong to others");
    let leaves = [("a".to_owned(), Change { number: 2, is_member: false })].into();
    assert!(storage.learn(&leaves).is_some() && storage.learn(&leaves).is_none());
    assert_eq!(storage.counts(), (40, 40));
    assert!(storage.receivers().iter().eq(["b", "c", "d"]));
    storage.learn(&[("a".to_owned(), Change { number: 3, is_member: true })].into());
    assert_eq!(storage.counts(), (40, foreign));
}

#[test]
fn a_log_leads_to_the_same_state() {
    let mut storage = node("a", 1);
    storage.put(&request("x"));
    storage.put(&request("y"));
    storage.put(&request("x"));
    let mut copy = Storage::new("a".into(), 9, 3, Bugs::NONE);
    storage.snapshot().into_iter().for_each(|record| copy.replay(record));
    assert_eq!((copy.id(), copy.ring(), copy.counts()), (1, storage.ring(), storage.counts()));
    assert!(copy.objects().eq(storage.objects()));
    (0..PARTITIONS).for_each(|partition| assert_eq!(copy.tree(partition), storage.tree(partition)));
    copy.replay(Record::Deleted(vec!["x".into(), "never".into()], 1));
    assert_eq!(copy.objects().map(|(key, _)| key.as_str()).collect::<Vec<_>>(), ["y"]);
}

#[test]
fn missing_objects_are_found_by_their_leaves() {
    let (mut one, mut other) = (node("a", 1), node("b", 2));
    let (_, object) = one.put(&request("k"));
    other.store("k", &object);
    let (partition, leaves) = (partition(position("k")), [leaf(position("k"))]);
    assert!(one.missing(partition, &leaves, &other.contexts(partition, &leaves)).is_empty());
    let (_, newer) = one.put(&request("k"));
    let missing = one.missing(partition, &leaves, &other.contexts(partition, &leaves));
    assert_eq!(missing, [("k".to_owned(), newer)].into());
    assert!(other.missing(partition, &leaves, &one.contexts(partition, &leaves)).is_empty());
    assert_eq!(one.missing(partition, &leaves, &[].into()).len(), 1);
    assert!(one.missing((partition + 1) % PARTITIONS, &leaves, &[].into()).is_empty());
    assert!(one.missing(partition, &[leaves[0] ^ 1], &[].into()).is_empty());
}

#[test]
fn messages_have_a_limited_length() {
    let object = |length: usize| put(&Object::default(), 1, &Version::default(), &"x".repeat(length));
    let small: Vec<_> = (0..150).map(|key| (format!("{key:03}"), object(1))).collect();
    assert_eq!(hand_off::batch(small.iter().map(|(key, object)| (key, object))).len(), 100);
    let large: Vec<_> = (0..5).map(|key| (key.to_string(), object(600_000))).collect();
    assert_eq!(hand_off::batch(large.iter().map(|(key, object)| (key, object))).len(), 2);
}
