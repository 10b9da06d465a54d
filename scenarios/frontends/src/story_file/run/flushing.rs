//! Makes the programs of nodes write each line at once, so that invariants see it, and notices one that does not.

use std::cell::Cell;
use std::rc::Rc;

use stormglass_harness::internal::verdict::MissingEvidence;
use stormglass_sim::process::{Exit, Program, Stream};

use super::Run;
use crate::story_file::member::Member;

const PYTHON_VARIABLE: &str = "PYTHONUNBUFFERED";

/// Perl has no switch for this, but it runs whatever follows the name of a module.
const PERL_VARIABLE: &str = "PERL5OPT";
const PERL_OPTION: &str = "-Mstrict();$|=1";

/// The size of the smallest common buffer. A write of this size that ends within a line has emptied a full one.
const SMALLEST_BUFFER: usize = 1024;

impl Run {
    pub(super) fn flushing_lines(&self, member: &'static Member, mut program: Program) -> Program {
        if !member.environment.contains_key(PYTHON_VARIABLE) {
            program = program.env(PYTHON_VARIABLE, "1");
        }
        let fill = |text: &String| self.setup.settings.fill(text, &member.settings, &self.stage);
        let options = member.environment.get(PERL_VARIABLE).map(fill).unwrap_or_default();
        program = program.env(PERL_VARIABLE, format!("{options} {PERL_OPTION}").trim_start());
        self.noticing_buffer(&member.host.name, program.flushing_lines())
    }

    /// Leaves the run undecided if the program is stopped, or still runs at the end, with output in a buffer of its own.
    fn noticing_buffer(&self, name: &'static str, program: Program) -> Program {
        let holds_output = Rc::new(Cell::new(false));
        let (of_output, stage) = (holds_output.clone(), self.stage.clone());
        let end = move |has_flushed: bool| {
            if holds_output.take() && !has_flushed {
                stage.context().evidence.add_gap(MissingEvidence::BufferedOutput { name: name.to_owned() });
            }
        };
        let end_of_run = end.clone();
        self.stage.context().evidence.add_final_check(move || {
            end_of_run(false);
            Vec::new()
        });
        let note = move |stream, bytes: &[u8]| {
            if stream == Stream::Stdout {
                of_output.set(bytes.len() >= SMALLEST_BUFFER && !bytes.ends_with(b"\n"));
            }
        };
        program.on_output(note).on_exit(move |exit| end(matches!(exit, Exit::Code(_))))
    }
}
