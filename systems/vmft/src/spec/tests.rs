//! Each property fails when it should.

use std::rc::Rc;

use stormglass_base::probe::Ghost as _;

use super::*;
use crate::message::{DiskWrite, Object, TestAndSet};
use crate::protocol::{Machine, View};

fn host(host: u32, role: Role, generation: u64, executed: u64) -> Observation {
    let machine = Rc::new(Machine { executed, clock: 1000 + executed, ..Machine::default() });
    let (other, received) = (Some(1 - host), executed);
    Observation::Host { host, state: View { role, generation, other, machine, received, is_complete: true } }
}

fn won(generation: u64, host: u32) -> Observation {
    Observation::Won(TestAndSet { generation, host, process: 0 })
}

fn released(entry: u64) -> Observation {
    Observation::Released { host: 0, entry }
}

/// The first host runs the machine, and the second has its log up to entry 3.
fn pair() -> Vec<Observation> {
    vec![won(0, 0), host(0, Role::Primary, 1, 3), host(1, Role::Backup, 1, 3)]
}

/// Returns the property that the last of these observations violates.
fn after_pair(more: Vec<Observation>) -> Option<&'static str> {
    let mut ghost = Ghost::default();
    let mut found = None;
    for seen in [pair(), more].concat() {
        assert_eq!(found, None);
        found = ghost.observe(seen).err().map(|violation| violation.clause);
    }
    found
}

#[test]
fn each_property_can_fail() {
    assert_eq!(after_pair(vec![released(3)]), None);
    assert_eq!(after_pair(vec![released(4)]), Some("V1 output_waits_for_the_backup"));
    assert_eq!(after_pair(vec![won(1, 1), host(1, Role::Primary, 2, 3)]), None);
    assert_eq!(after_pair(vec![host(1, Role::Primary, 2, 3)]), Some("V2 one_host_goes_on"));
    assert_eq!(after_pair(vec![won(1, 1), won(1, 0)]), Some("V2 one_host_goes_on"));
    let mut other = host(1, Role::Backup, 1, 3);
    if let Observation::Host { state, .. } = &mut other {
        Rc::make_mut(&mut state.machine).ticks = 7;
    }
    assert_eq!(after_pair(vec![other]), Some("V3 replay_is_exact"));
    let late = vec![released(3), won(1, 1), host(1, Role::Primary, 2, 2)];
    assert_eq!(after_pair(late), Some("V4 failures_keep_the_output"));
    let write = |number| DiskWrite { number, entry: 1, key: String::new(), object: Object::default() };
    assert_eq!(after_pair(vec![Observation::Write(write(1)), Observation::Write(write(1))]), None);
    let gap = vec![Observation::Write(write(1)), Observation::Write(write(3))];
    assert_eq!(after_pair(gap), Some("V5 the_disk_is_of_one_execution"));
    let changed = DiskWrite { entry: 2, ..write(1) };
    let changed = vec![Observation::Write(write(1)), Observation::Write(changed)];
    assert_eq!(after_pair(changed), Some("V5 the_disk_is_of_one_execution"));
    let lost = vec![Observation::Write(write(1)), Observation::Disk((1, Default::default()))];
    assert_eq!(after_pair(lost), Some("V5 the_disk_is_of_one_execution"));
    let foreign = vec![Observation::Write(DiskWrite { entry: 3, ..write(1) })];
    assert_eq!(
        after_pair(foreign),
        Some("V5 the_disk_is_of_one_execution"),
        "the machine has not written it"
    );
    let mut earlier = host(0, Role::Primary, 1, 4);
    if let Observation::Host { state, .. } = &mut earlier {
        Rc::make_mut(&mut state.machine).clock = 5;
    }
    assert_eq!(after_pair(vec![earlier]), Some("V6 the_clock_goes_on"));
}
