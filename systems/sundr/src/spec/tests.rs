use super::*;
use crate::message::{Change, Entry, File, Principal, Reference};
use crate::protocol::{Alarm, Settings};
use stormglass_base::probe::Ghost as _;
use stormglass_signature::{Digest, SecretKey};

fn file() -> File {
    File { owner: Principal::Group(0), name: "plan".to_owned() }
}

fn inode(content: &str) -> Digest {
    Digest::of(&content)
}

/// Returns an operation that writes `content`, or only reads, after the given ones.
fn operation(user: u32, content: Option<&str>, seen: &[&Version]) -> (Certificate, Version) {
    let mut vector = crate::message::Vector::new();
    for version in seen {
        vector.extend([(version.user, Reference { number: version.number, digest: version.digest() })]);
    }
    let number = vector.get(&user).map_or(0, |last| last.number) + 1;
    let changes = content.map(|content| Change { file: file(), inode: inode(content) });
    let certificate =
        Certificate { number, previous: Digest::default(), changes: changes.into_iter().collect() };
    let version = Version { user, number, certificate: Digest::of(&certificate), seen: vector };
    (certificate, version)
}

struct Run(Ghost);

/// Returns what a server says about a history that has only one pending operation, signed with this key.
fn shown(certificate: Certificate, version: Version, key: u64) -> Observation {
    let certificate = Signed::new(version.user, &SecretKey::simulated(key), certificate);
    let pending = vec![Pending { certificate, version }];
    Observation::Shown(0, Versions { pending, ..Versions::default() })
}

impl Run {
    fn new() -> Run {
        let users = (0..3).map(|user| SecretKey::simulated(user).public()).collect();
        let settings = Settings { users, groups: vec![(0..3).collect()], ..Settings::default() };
        let mut run = Run(Ghost::default());
        run.see(Observation::Began(settings));
        run
    }

    /// Returns the property that an observation violates.
    fn see(&mut self, seen: Observation) -> Option<&'static str> {
        self.0.observe(seen).err().map(|violation| violation.clause)
    }

    /// Lets a user announce and sign an operation. Returns it, and the property that this violates.
    fn operate(
        &mut self,
        user: u32,
        content: Option<&str>,
        seen: &[&Version],
    ) -> (Version, Option<&'static str>) {
        let (certificate, version) = operation(user, content, seen);
        if let Some(content) = content {
            self.see(Observation::Stored(inode(content), content.as_bytes().to_vec()));
        }
        let announced = self.see(Observation::Announced(user, certificate));
        let signed = Structure { version: version.clone(), handles: Default::default() };
        (version, announced.or(self.see(Observation::Signed(signed))))
    }

    fn fetch(&mut self, version: &Version, from: (u32, u64), content: &str) -> Option<&'static str> {
        let entry = Entry { user: from.0, number: from.1, inode: inode(content) };
        let fetched = Observation::Fetched { file: file(), entry, content: content.as_bytes().to_vec() };
        let found = Observation::Found { version: version.clone(), file: file(), entry: Some(entry) };
        self.see(fetched).or(self.see(found))
    }
}

#[test]
fn a_fetch_returns_the_last_signed_change() {
    let mut run = Run::new();
    let (first, none) = run.operate(0, Some("a"), &[]);
    assert_eq!(none, None);
    let (second, _) = run.operate(1, Some("b"), &[&first]);
    let (read, _) = run.operate(0, None, &[&first, &second]);
    assert_eq!(run.fetch(&read, (1, 1), "b"), None);
    assert_eq!(run.fetch(&read, (1, 1), "c"), Some("U1 content_is_genuine"));
    assert_eq!(run.fetch(&read, (2, 1), "b"), Some("U1 content_is_genuine"));
    assert_eq!(run.fetch(&read, (0, 1), "a"), Some("U5 fetches_see_the_last"));

    let (certificate, pending) = operation(2, Some("d"), &[&first, &second, &read]);
    run.see(Observation::Stored(inode("d"), b"d".to_vec()));
    run.see(Observation::Announced(2, certificate.clone()));
    assert_eq!(run.see(shown(certificate, pending.clone(), 2)), None);
    let (later, _) = run.operate(0, None, &[&second, &read, &pending]);
    assert_eq!(run.fetch(&later, (2, 1), "d"), Some("U8 only_signed_is_read"));
}

#[test]
fn versions_are_one_history_of_each_user() {
    let mut run = Run::new();
    let (first, _) = run.operate(0, Some("a"), &[]);
    let (second, _) = run.operate(1, None, &[&first]);
    let (_, forgot) = run.operate(1, None, &[&second]);
    assert_eq!(forgot, Some("U2 versions_grow"));

    let mut run = Run::new();
    run.operate(0, Some("a"), &[]);
    assert_eq!(run.operate(0, Some("a"), &[]).1, None, "it may be sent again");
    assert_eq!(run.operate(0, Some("b"), &[]).1, Some("U3 signed_once"));
    assert_eq!(run.operate(0, Some("a"), &[&second]).1, Some("U3 signed_once"));
}

#[test]
fn parted_histories_do_not_meet() {
    let mut run = Run::new();
    let (first, _) = run.operate(0, Some("a"), &[]);
    let (concealed, none) = run.operate(1, None, &[]);
    assert_eq!(none, None, "the server may conceal an operation");
    assert_eq!(run.operate(2, None, &[&first, &concealed]).1, Some("U4 forks_never_join"));

    let mut run = Run::new();
    let (first, _) = run.operate(0, Some("a"), &[]);
    let (second, _) = run.operate(1, None, &[&first]);
    assert_eq!(run.see(Observation::Heard(0, second)), None);
    let (concealed, _) = run.operate(2, None, &[]);
    assert_eq!(run.see(Observation::Heard(0, concealed)), Some("U9 talks_reveal_forks"));
}

#[test]
fn only_a_lying_server_is_accused_and_it_is_left() {
    let mut run = Run::new();
    assert_eq!(run.see(Observation::Alarm(0, Alarm::Refused)), Some("U6 no_false_alarm"));
    run.see(Observation::Lies);
    assert_eq!(run.see(Observation::Alarm(0, Alarm::Refused)), None);
    assert_eq!(run.operate(0, None, &[]).1, Some("U7 alarms_are_final"));
    assert_eq!(run.operate(1, None, &[]).1, None);
}

#[test]
fn each_believed_history_is_checked_alone() {
    let probe = Probe::new(|| std::time::Duration::ZERO);
    probe.observe(|| Observation::Lies);
    let perform = |user: u32, content: Option<&str>, found: Option<&str>, seen: &[&Version]| {
        let (certificate, version) = operation(user, content, seen);
        let bytes = |text: &str| text.as_bytes().to_vec();
        let op = Op { file: file(), content: content.map(bytes), number: version.number };
        let ticket = probe.call(user.into(), || op);
        probe.observe(|| Observation::Announced(user, certificate));
        let structure = Structure { version: version.clone(), handles: Default::default() };
        probe.observe(|| Observation::Signed(structure));
        probe.ret(ticket, || found.map(bytes));
        version
    };
    let is_right = || matches!(fork_consistent(&probe, Budget::default()), Verdict::Linearizable { .. });
    perform(0, Some("a"), None, &[]);
    let other = perform(1, None, None, &[]);
    assert!(is_right(), "user 1 has not seen the change");
    let all = fetch_modify_consistent(&probe, Budget::default());
    assert!(matches!(all, Verdict::NotLinearizable(_)), "together they are not right");
    perform(1, None, Some("b"), &[&other]);
    assert!(!is_right(), "no user has written this");
}

#[test]
fn what_a_user_has_heard_stays_in_its_history() {
    let mut run = Run::new();
    let (first, _) = run.operate(1, Some("a"), &[]);
    run.see(Observation::Heard(0, first.clone()));
    assert_eq!(run.see(Observation::Shown(0, Versions::default())), None);
    assert_eq!(run.operate(0, None, &[]).1, Some("U10 heard_operations_stay"));
    assert_eq!(run.operate(2, None, &[&first]).1, None);
}

#[test]
fn only_what_others_have_signed_is_believed() {
    let mut run = Run::new();
    let wrong = Some("U11 histories_are_signed");
    let (certificate, version) = operation(1, Some("a"), &[]);
    assert_eq!(run.see(shown(certificate.clone(), version.clone(), 1)), None);
    assert_eq!(run.see(shown(certificate.clone(), version.clone(), 2)), wrong);
    let later = Version { number: 2, ..version.clone() };
    assert_eq!(run.see(shown(certificate, later, 1)), wrong);

    let mut structure = |version: &Version, owner| {
        let handles = [(Principal::User(owner), Default::default())].into();
        let signed =
            Signed::new(1, &SecretKey::simulated(1), Structure { version: version.clone(), handles });
        let structures = [(1, signed)].into();
        run.see(Observation::Shown(0, Versions { structures, ..Versions::default() }))
    };
    assert_eq!(structure(&version, 1), None);
    assert_eq!(structure(&version, 2), wrong);
    assert_eq!(structure(&Version { number: 2, ..version }, 1), wrong);
}
