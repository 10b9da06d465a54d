//! The arguments, environment variables and files of a process.

use std::time::Duration;
use std::{env, fs};

use stormglass_sim::process::Options;
use stormglass_sim::time;

use crate::run;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn each_process_has_its_own_arguments() {
    let result = run(1, |world| async move {
        let of_test: Vec<_> = env::args().collect();
        let expects = |expected: Vec<String>| {
            move || {
                for _ in 0..3 {
                    assert_eq!(env::args().collect::<Vec<_>>(), expected);
                    std::thread::sleep(SECOND / 10);
                }
            }
        };
        world.process("plain", expects(vec!["plain".to_owned()]));
        let many: Vec<_> = (0..100).map(|number| "x".repeat(number)).collect();
        let expected = [vec!["busy".to_owned()], many.clone()].concat();
        let node = world.process_with("busy", Options::new().args(many), expects(expected));
        time::sleep(SECOND).await;
        world.restart(node);
        time::sleep(SECOND).await;
        assert_eq!(env::args().collect::<Vec<_>>(), of_test);
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn changes_of_the_environment_apply_in_order_to_one_process() {
    let result = run(1, |world| async move {
        let options = Options::new().env("A", "1").env_clear().env("B", "2").env("C", "3").env_remove("B");
        world.process_with("changed", options, || {
            assert_eq!(env::vars().collect::<Vec<_>>(), [("C".to_owned(), "3".to_owned())]);
        });
        let count = env::vars_os().count();
        world.process("plain", move || assert_eq!(env::vars_os().count(), count));
        time::sleep(SECOND).await;
        assert_eq!(env::vars_os().count(), count);
    });
    assert!(result.is_ok(), "{result:?}");
}

#[test]
fn files_survive_a_power_loss_and_are_written_once() {
    for seed in 0..5 {
        let result = run(seed, |world| async move {
            let options = Options::new().file("/srv/a/b", "longer").file("srv/a/b", "given");
            let node = world.process_with("node", options, || {
                assert_eq!(fs::read_to_string("/srv/a/b")?, "given");
                fs::remove_file("/srv/a/b")
            });
            world.power_off(node);
            for errors in [0, 1] {
                world.restart(node);
                time::sleep(SECOND).await;
                assert_eq!(world.errors().len(), errors);
            }
        });
        assert!(result.is_ok(), "{result:?}");
    }
}

#[test]
fn what_linux_cannot_pass_is_refused() {
    let wrong: [fn(Options) -> Options; 4] =
        [|it| it.arg("a\0"), |it| it.env("A=", ""), |it| it.env("A", "\0"), |it| it.env_remove("")];
    for change in wrong {
        let result = run(1, |_| async move { drop(change(Options::new())) });
        assert!(result.is_err_and(|it| it.contains("zero byte") || it.contains("cannot be the name")));
    }
    let result = run(1, |world| async move {
        world.process_with("node", Options::new().file("/a", "").file("/a/b", ""), || ());
    });
    assert!(result.as_ref().is_err_and(|it| it.contains("cannot write /a/b")), "{result:?}");
}
