//! A history with its model.

use super::states::{Interned, Possible};
use super::{Entry, Object, Run, States, View};
use crate::fault::Fault;
use crate::history::Operation;
use crate::model::{Model, Seen};
use crate::partitions::Partitions;
use crate::role::Role;

pub(crate) struct Modelled<'a, M: Model> {
    pub(super) model: &'a M,
    pub(super) history: &'a [Operation<M::Input, M::Output>],
}

impl<'a, M: Model> Modelled<'a, M> {
    pub(crate) fn new(model: &'a M, history: &'a [Operation<M::Input, M::Output>]) -> Self {
        Self { model, history }
    }

    pub(super) fn seen(&self, view: &View) -> Seen<'a, M> {
        let operation = &self.history[view.index];
        (&operation.input, operation.output().filter(|_| view.has_reply))
    }

    pub(super) fn all_seen(&self, views: &[View]) -> Vec<Seen<'a, M>> {
        views.iter().map(|view| self.seen(view)).collect()
    }

    fn inputs(&self, views: &[View]) -> Vec<&'a M::Input> {
        views.iter().map(|view| self.seen(view).0).collect()
    }

    fn entry(&self, view: &View) -> Entry<'_> {
        let (input, output) = self.seen(view);
        let (role, is_coarse) = match self.model.role(input, output) {
            Role::Other => (self.model.coarse_role(input, output), true),
            role => (role, false),
        };
        Entry {
            role,
            call: view.call,
            ret: view.ret.unwrap_or(u64::MAX),
            completed: view.ret.is_some(),
            is_coarse,
        }
    }
}

impl<M: Model> Object for Modelled<'_, M> {
    fn split(&self, parts: &mut Partitions, fault: Fault) -> Result<(), usize> {
        let (mut is_sorted, mut latest) = (true, 0);
        for (index, operation) in self.history.iter().enumerate() {
            if operation.returned_at().is_some_and(|ret| ret < operation.call) {
                return Err(index);
            }
            is_sorted &= latest <= operation.call;
            latest = operation.call;
        }
        parts.is_sorted = is_sorted;
        parts.split(self.history.len(), |at| match fault {
            Fault::SplitsByClient => (None, self.history[at].client),
            _ => (self.key(at), 0),
        });
        Ok(())
    }

    fn len(&self) -> usize {
        self.history.len()
    }

    fn client(&self, index: usize) -> u64 {
        self.history[index].client
    }

    fn describe(&self, index: usize) -> String {
        let operation = &self.history[index];
        format!("c{}'s {}", operation.client, self.model.describe(&operation.input, operation.output()))
    }

    fn key(&self, index: usize) -> Option<&str> {
        self.model.key(&self.history[index].input)
    }

    fn view(&self, index: usize) -> View {
        let operation = &self.history[index];
        let ret = operation.returned_at();
        View { index, call: operation.call, ret, has_reply: ret.is_some() }
    }

    fn add_entries<'e>(&'e self, members: &[u32], entries: &mut Vec<Entry<'e>>) {
        entries.extend(members.iter().map(|at| self.entry(&self.view(*at as usize))));
    }

    fn entries(&self, views: &[View]) -> Vec<Entry<'_>> {
        let end = views.iter().filter_map(|view| view.ret).max();
        let entry = |view: &View| match Some(view.call) <= end {
            true => self.entry(view),
            false => Entry { role: Role::Look, ..self.entry(view) },
        };
        views.iter().map(entry).collect()
    }

    fn role(&self, view: &View) -> Role<'_> {
        let (input, output) = self.seen(view);
        self.model.role(input, output)
    }

    fn read_only(&self, view: &View) -> bool {
        let (input, output) = self.seen(view);
        self.model.read_only(input, output)
    }

    fn never_writes(&self, view: &View) -> bool {
        self.model.read_only(self.seen(view).0, None)
    }

    fn settles(&self, view: &View) -> bool {
        let (input, output) = self.seen(view);
        output.is_some_and(|output| self.model.settles(input, output))
    }

    fn needed(&self, unknown: &[View], others: &[View]) -> Vec<bool> {
        self.model.needed(&self.inputs(unknown), &self.all_seen(others))
    }

    fn likely(&self, unknown: &[View], others: &[View]) -> Option<Vec<bool>> {
        self.model.likely(&self.inputs(unknown), &self.all_seen(others))
    }

    fn bounds(&self, others: &[View]) -> Vec<bool> {
        self.model.bounds(&self.all_seen(others))
    }

    fn external_steps(&self) -> Option<u64> {
        self.model.external_steps()
    }

    fn states(&self) -> Box<dyn States + '_> {
        Box::new(Interned::new(self))
    }

    fn run(&self) -> Box<dyn Run + '_> {
        Box::new(Possible::new(self))
    }
}
