//! The code of the guide `docs/start/existing-service.md`.

mod as_written {
    use services::visits;
    use stormglass::{Seeds, check};

    include!("../../../docs/examples/visits_test.rs");

    #[test]
    #[should_panic(expected = "replay:")]
    fn no_number_is_given_twice() {
        check(Seeds::fresh(200), power_losses);
    }

    mod stories {
        use services::visits;

        use super::visitor;

        include!("../../../docs/examples/visits_stories.rs");

        const _: fn() -> ExitCode = main;
    }
}

mod fixed {
    use services::visits_fixed as visits;
    use stormglass::{Seeds, check};

    include!("../../../docs/examples/visits_test.rs");

    #[test]
    fn no_number_is_given_twice() {
        check(Seeds::fresh(200), power_losses);
    }
}
