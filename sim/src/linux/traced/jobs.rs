//! The programs that a test starts on a live node, next to its first process.

use std::rc::Rc;
use std::task::Waker;

use super::machine::{Machine, run_first};
use super::streams::Streams;
use super::thread::Thread;
use crate::linux::kernel::{Kernel, Process, Result};
use crate::process::exec::Handle;
use crate::process::{Exit, PipeEvent};

/// Creates the process of a job.
pub(super) type NewSession = Box<dyn Fn(&Kernel) -> Rc<Process>>;

/// A job that runs.
pub(super) struct Job {
    handle: Rc<Handle>,
    process: Rc<Process>,
    streams: Streams,
}

impl Machine {
    /// Starts new jobs, kills those that are to be killed, and feeds the others. `waker` is called when there is more to do.
    pub(super) fn serve_jobs(self: &Rc<Machine>, waker: &Waker) -> Result<()> {
        self.handle.main.set(Some(waker.clone()));
        let wanted = self.handle.jobs.borrow().clone();
        for handle in wanted {
            let running = self.jobs.borrow().iter().find(|job| Rc::ptr_eq(&job.handle, &handle)).cloned();
            let job = running.map_or_else(|| self.start_job(handle), Ok)?;
            job.streams.feed(waker);
            if job.handle.is_killed.get() {
                for process in self.kernel.with_group(&job.process) {
                    self.end_process(&process, Exit::Stopped);
                }
            }
        }
        Ok(())
    }

    fn start_job(self: &Rc<Machine>, handle: Rc<Handle>) -> Result<Rc<Job>> {
        if handle.program.is_guest {
            self.kernel.install(&handle.path);
        }
        let process = (self.new_session)(&self.kernel);
        handle.program.container.iter().for_each(|it| process.set_account(&it.account));
        let job = Rc::new(Job {
            streams: Streams::new(&process, handle.clone()),
            process: process.clone(),
            handle: handle.clone(),
        });
        self.spawn(process.clone(), Box::pin(run_first(Thread::first(self, process)?, handle)));
        self.jobs.borrow_mut().push(job.clone());
        Ok(job)
    }

    pub(super) fn deliver_output_of_jobs(&self, writer: &Process) {
        let jobs = self.jobs.borrow().clone();
        jobs.iter().for_each(|job| job.streams.deliver(Some(writer.pid)));
    }

    /// Returns the job in whose session a process runs.
    fn job_of(&self, process: &Process) -> Option<Rc<Job>> {
        let session = process.family.session.get();
        self.jobs.borrow().iter().find(|job| job.process.family.session.get() == session).cloned()
    }

    /// Returns the role to which the CPU time of a process is charged.
    pub(super) fn role_of(&self, process: &Process) -> String {
        self.job_of(process).as_ref().map_or(&self.handle, |job| &job.handle).program.role.clone()
    }

    /// Reports the end of a process to the job in whose session it ran, or else to the node's program,
    /// which has the streams `main`.
    pub(super) fn report_child(&self, main: &Streams, process: &Rc<Process>, exit: Exit) {
        match self.job_of(process) {
            Some(job) if Rc::ptr_eq(&job.process, process) => {}
            Some(job) => job.streams.report_child(&self.kernel, process, exit),
            None => main.report_child(&self.kernel, process, exit),
        }
    }

    /// Reports what a process has done with pipes, to the same program as [`Machine::report_child`].
    pub(super) fn report_pipes(&self, main: &Streams, process: &Process, events: &[PipeEvent]) {
        if !events.is_empty() {
            self.job_of(process).as_ref().map_or(main, |job| &job.streams).report_pipes(events);
        }
    }

    /// Tells the test of the end of a process, if that is a job's.
    pub(super) fn end_job(&self, process: &Rc<Process>, exit: Exit, note: Option<String>) {
        let Some(job) = self.jobs.borrow_mut().extract_if(.., |job| Rc::ptr_eq(&job.process, process)).next()
        else {
            return;
        };
        self.handle.jobs.borrow_mut().retain(|handle| !Rc::ptr_eq(handle, &job.handle));
        if exit != Exit::Stopped {
            job.streams.finish();
            note.into_iter().for_each(|note| job.streams.add_note(note));
        }
        job.handle.finish(exit);
    }
}
