//! The parts of the harness that the front ends, the built-in systems and `#[stormglass::story]` use. Not a stable interface.

mod macros;

pub use crate::campaign::batch::run_one;
pub use crate::campaign::manifest_of;
pub use crate::campaign::{
    Limits, TimeBudget, Workers, cores, seed_of, write_atomically, write_below, write_private,
};
pub use crate::cli::args::{first_seed as parse_first_seed, seed as parse_seed};
pub use crate::cli::debug_info::warn_of_missing_lines;

pub use crate::cli::fuzz::FuzzCommand;
pub use crate::cli::html::{save, write_page};
pub use crate::cli::output::{input_file, input_name, is_stdout, output_file, output_or, write_output};
pub use crate::cli::programs::{EarlyEnd, ExecCampaign, ExecFailure, ShrunkFinding};
pub use crate::cli::progress::Progress;
pub use crate::cli::publish::ReportOptions;
pub use crate::cli::run_text::describe;
pub use crate::cli::search::{SeedSearch, has_shard_variable, search};
pub use crate::cli::second_run::repeats;
pub use crate::cli::single_run::run_with_trace;
pub use crate::cli::subject::{InputArgs, RunArgs, describe_finding, is_bundle};
pub use crate::cli::{Harness, parse, parse_as, parse_words, test_command};
pub use crate::faults::state::Failover;
pub use crate::history::dispute::{Contradiction, Dispute};
pub use crate::outcome::{
    COMMAND_SUFFIX, ChildCommand, Clue, EXEC, ErrorOrigin, FailedTest, Failure, FailureSignature, LaterPass,
    Project, Remark, RemarkKind, RunResult, StoryKind, Symptoms, TestReport, Tested, UNTESTED,
    comparable_line, is_memory_error, names_story_file, without_values,
};
pub use crate::report::html::{HistoryPage, HtmlReport, Operation, circle};
pub use crate::report::junit::{CaseElement, CaseProblem, SuiteProperty, TestCase, junit_xml};
pub use crate::report::{
    command as command_line, details as failure_details, failure as failure_text,
    headline as failure_headline, remark_lines, title as failure_title, titles as failure_titles,
};
pub use crate::run::{Catalog, Recipe, RunRequest, StoryLoader};
pub use crate::run::{DebugRequest, ObservedRun};
pub use crate::story::StoryDefinition;
pub use crate::story::context::evidence::for_reports::show_stack;
pub use crate::story::history::violation;
pub use crate::story::servers::Servers;
pub use crate::story::starts::{SetupFaults, SharedStarts};
pub use crate::support::exit::{USAGE, exit_code};
pub use crate::support::inputs::{Hashes, UNREADABLE, hash_text};
pub use crate::support::interrupt;
pub use crate::support::prefix::set_prefix;
pub use crate::support::test_program::TestProgram;
pub use crate::support::{
    CommandError, CommandResult, FileKind, HISTORY_HEADER, LogLevel, LogLine, Stopwatch, bytes,
    bytes_or_zero, cache, ci_log, cut, date, duration, duration_or_zero, os, print_data, print_json,
    print_json_text, print_line, print_note, printable, secrets, shell_word, span, wrapped,
};
pub use crate::testing::story_test::{Settings, StoryOutput, StoryTest, TestFunction};
pub use crate::weather::conditions::{Condition as SeedCondition, Dimension};

/// The evidence that front ends record about a run, and the rule for judging a whole campaign.
pub mod verdict {
    pub use crate::outcome::verdict::{
        AnswerSummary, COMMAND_CLAIM, COMPANION_STAYS, ChildExit, Expectation, Hang, HangCause, PriorFault,
        Process, ProcessEnd, ProcessKind, SanitizerReport, SanitizerReports, is_mostly_untested,
    };
    pub use crate::outcome::{Ability, MissingEvidence};
    pub use crate::story::context::evidence::RunEvidence;
    pub use crate::story::processes::ProcessLog;
}

/// The phases, workloads and invariants of a cluster test, for the front ends that are built on them.
pub mod cluster {
    pub use crate::cluster::engine::*;
}

/// The sweep of the fault sites of a command.
pub mod sweep {
    pub use crate::faults::sites::relative_path;
    pub use crate::sweep::{SWEPT_KINDS, SiteTrial, SiteTrials, SweepExtent, Sweeper};
}

/// The rule that decides whether a system has recovered.
pub mod recovery {
    pub use crate::recovery::*;
}

/// The recording, checking and export of histories.
pub mod history {
    pub use crate::cluster::misfits::Misfit;
    pub use crate::cluster::run_history::*;
    pub use crate::history::*;
    pub use crate::workloads::checking::*;
}

/// The generators of workloads, and their validation of replies.
pub mod workloads {
    pub use crate::workloads::*;
}

/// Prepares findings to be repeated on the real kernel, for `stormglass confirm`.
pub mod confirm {
    pub use crate::cli::confirm::{Confirmation, MissingFault, RealRun, own_command};
}

/// The source coverage of executables, for the front end that reads their debug information.
pub mod coverage {
    pub use crate::run::source_coverage::{
        LineReader, LineTable, NoCoverage, SourceFunction, Statement, content_of,
    };
}

/// The recorded inputs of findings.
pub mod recording {
    pub use crate::run::inputs::changes::is_installed;
    pub use crate::run::inputs::declare_secrets;
    pub use crate::run::inputs::{FOLDER, Manifest, end, is_hash, is_of_bundle, keep_quiet, may_run_on_host};
}
