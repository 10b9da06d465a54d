//! The macros behind `#[stormglass::story]`.

/// What `#[stormglass::story]` expands to.
#[doc(hidden)]
#[macro_export]
macro_rules! story_test {
    ($($test:tt)*) => { $crate::story_test_with! { [$crate::internal::test_command] $($test)* } };
}

/// Declares a `#[test]` that runs the story `$function`, with the attributes `$of_test`. Each `$key = $value` calls a
/// method of `Settings`, and `$command` handles the test program's command line. `$kind` is a variant of `TestFunction`.
#[doc(hidden)]
#[macro_export]
macro_rules! story_test_with {
    (@Story $name:ident) => {
        |stage| ::std::boxed::Box::pin(async move { $crate::internal::StoryOutput::expect_success($name(stage).await) })
    };
    (@AsyncMain $name:ident) => {
        || ::std::boxed::Box::pin(async { $crate::internal::StoryOutput::expect_success($name().await) })
    };
    (@Main $name:ident) => {
        || $crate::internal::StoryOutput::expect_success($name())
    };
    ([$command:path] $name:ident $kind:ident $should_panic:literal [$($key:ident = $value:expr),* $(,)?] [$($of_test:tt)*] [$($function:tt)*]) => {
        #[::core::prelude::v1::test]
        $($of_test)*
        fn $name() {
            $($function)*

            static TEST: $crate::internal::StoryTest = $crate::internal::StoryTest {
                program: $crate::internal::TestProgram {
                    path: ::core::concat!(::core::module_path!(), "::", ::core::stringify!($name)),
                    file: ::core::file!(),
                    package: ::core::option_env!("CARGO_PKG_NAME"),
                    binary: ::core::option_env!("CARGO_BIN_NAME"),
                    is_integration: ::core::option_env!("CARGO_TARGET_TMPDIR").is_some(),
                },
                should_panic: $should_panic,
                settings: |settings| settings$(.$key($value))*,
                function: $crate::internal::TestFunction::$kind($crate::story_test_with!(@$kind $name)),
                command: $command,
                next: ::std::sync::OnceLock::new(),
            };
            // The loader calls `register` before `main`, so that a worker knows all stories of the program.
const _: () = {
                extern "C" fn register() {
                    TEST.register();
                }
                #[used]
                #[cfg_attr(target_vendor = "apple", unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs"))]
                #[cfg_attr(windows, unsafe(link_section = ".CRT$XCU"))]
                #[cfg_attr(not(any(target_vendor = "apple", windows)), unsafe(link_section = ".init_array"))]
                static REGISTER: extern "C" fn() = register;
            };
            {
                struct OfThisCrate;
                $crate::sim::race::compile_with::<OfThisCrate>();
            }
            TEST.run();
        }
    };
    ($($other:tt)*) => {
        ::core::compile_error!("the settings of a story are written `name = value`, with commas between them");
    };
}
