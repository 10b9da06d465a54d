//! Sweeps the fault sites of a command that finishes, for `stormglass exec` and for the jobs of story files.
//!
//! A run without faults lists the sites, its *survey*. `plan.rs` turns that into *trials*, runs with one fault each.
//! Every visit of a site makes one decision, in a stream that is named after the site, and a trial sets that decision
//! to its fault. So a finding stores a trial as an override, and trials share the snapshots of `run/branch/`.

mod extent;
mod plan;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{Either, pending, select};
use futures::stream::LocalBoxStream;
use stormglass_sim::activity::{Action, DiskOperation, Occurrence, each_event};
use stormglass_sim::time::timeout;
use stormglass_sim::{NodeId, guard};

pub use self::extent::SweepExtent;
pub use self::plan::{SiteTrial, SiteTrials};
use crate::faults::sites::{Side, SiteFault, relative_path, repair_disk, site_name};
use crate::outcome::SweptFault;
use crate::outcome::survey::{SiteVisit, Survey, SurveyedSite};
use crate::run::branch::snapshot_before;
use crate::story::stage::Stage;
use crate::support::site_stream;
use crate::weather::Kind;

/// The name of the site at which the command has exited with 0.
const SUCCESS: &str = "success";

/// The longest time for which a disk stays full, since a correct command may wait for space.
const LONGEST_FAULT: Duration = Duration::from_secs(60);

/// The most visits of one site that get faults: the first ones, and the last.
const MAX_VISITS: usize = 6;

/// The faults of a sweep.
pub const SWEPT_KINDS: [Kind; 5] =
    [Kind::Crashes, Kind::PowerLosses, Kind::WriteErrors, Kind::SyncErrors, Kind::FullDisks];

/// Follows the disk changes of one command, and injects the fault of its trial.
pub struct Sweeper {
    stage: Stage,
    node: NodeId,
    /// The folder to which the names of sites are relative.
    folder: PathBuf,
    changes: LocalBoxStream<'static, Occurrence>,
    began: Duration,
    /// The numbers of changes and syncs so far.
    next: SiteVisit,
    visits: BTreeMap<String, u64>,
    /// The trial that the seed has chosen. An override takes its place.
    planned: Option<SiteTrial>,
    cuts_power: bool,
    surveyor: Option<Surveyor>,
}

struct Surveyor {
    /// Returns a hash of the stack of the thread that is about to change the disk.
    stack: Box<dyn Fn() -> u64>,
    /// The index of each site in `survey`, by its name and its stack.
    indices: BTreeMap<(String, u64), usize>,
    survey: Survey,
}

/// A fault, and the visit for which it was decided.
struct DueSiteFault {
    fault: SiteFault,
    site: String,
    operation: DiskOperation,
    path: String,
}

impl Sweeper {
    /// Begins to follow a node. Its changes wait until [`follow`](Self::follow) runs.
    pub fn new(stage: &Stage, node: NodeId, folder: &Path) -> Sweeper {
        stage.context().faults.with_log(|log| log.swept.push(node));
        // What is below /dev is in memory, and survives no fault.
        let is_of_disk =
            |action: &Action| matches!(action, Action::Changes { path, .. } if !path.starts_with("/dev/"));
        Sweeper {
            stage: stage.clone(),
            node,
            folder: folder.to_owned(),
            changes: each_event(Box::new(move |event| event.node == node && is_of_disk(&event.action)))
                .boxed_local(),
            began: stage.world().now(),
            next: SiteVisit::default(),
            visits: BTreeMap::new(),
            planned: None,
            cuts_power: true,
            surveyor: None,
        }
    }

    /// Lists the sites in the result of the run. `stack` returns a hash of the stack that is about to change the disk.
    pub fn surveying(self, stack: impl Fn() -> u64 + 'static) -> Sweeper {
        let surveyor =
            Surveyor { stack: Box::new(stack), indices: BTreeMap::new(), survey: Survey::default() };
        Sweeper { surveyor: Some(surveyor), ..self }
    }

    /// Takes the trial of this seed from the survey of the rehearsal, so that consecutive seeds try one after the other.
    /// `is_checked` says whether anything looks at the files after the command has succeeded.
    pub fn with_trial_of_seed(self, kinds: &[Kind], is_checked: bool) -> Sweeper {
        let survey = self.stage.context().setup.controls.surveys.get(&self.stage.world().name(self.node));
        let plan = survey.filter(|survey| !survey.is_empty()).map(|survey| survey.plan(kinds));
        let sites = plan.into_iter().flatten().filter(|site| is_checked || site.name != SUCCESS);
        let mut trials = Vec::from_iter(sites.flat_map(|site| site.trials));
        let index = self.stage.seed().0.checked_rem(trials.len() as u64);
        let planned = index.map(|index| trials.swap_remove(index as usize));
        Sweeper { planned, cuts_power: kinds.contains(&Kind::PowerLosses), ..self }
    }

    /// Returns when the command has ended, and `has_succeeded` says how, or when a fault has stopped its node. Returns
    /// the words for the fault, if there was one. Calls `before_power_loss` while the files are still whole.
    pub async fn follow(
        mut self,
        has_succeeded: impl Future<Output = bool>,
        before_power_loss: &mut dyn FnMut(),
    ) -> Option<String> {
        let mut has_succeeded = pin!(has_succeeded);
        let first = match select(pin!(self.next_fault()), &mut has_succeeded).await {
            Either::Left((due, _)) => Either::Left(due),
            Either::Right((has_succeeded, _)) => Either::Right(has_succeeded),
        };
        self.changes = futures::stream::empty().boxed_local();
        if let Some(Surveyor { survey, .. }) = self.surveyor.take() {
            let name = self.stage.world().name(self.node);
            self.stage.context().evidence.rehearsal().surveys.insert(name, survey);
        }
        let (due, held) = match first {
            Either::Left(due) => due,
            Either::Right(false) => return None,
            Either::Right(true) => {
                let fault = self.decide(SUCCESS, 0).filter(|it| matches!(it, SiteFault::PowerLoss(..)))?;
                return Some(self.inject(&DueSiteFault::at_success(fault), before_power_loss));
            }
        };
        let mut text = self.inject(&due, before_power_loss);
        drop(held);
        if matches!(due.fault, SiteFault::Error | SiteFault::FullDisk) {
            let in_time = timeout(LONGEST_FAULT, &mut has_succeeded).await;
            repair_disk(self.stage.world(), self.node);
            let has_succeeded = if let Ok(it) = in_time { it } else { has_succeeded.await };
            // Only a power loss shows what a failed sync has dropped.
            if has_succeeded && self.cuts_power && due.fault.kind(due.operation) == Kind::SyncErrors {
                let loss = DueSiteFault::at_success(SiteFault::PowerLoss(Side::After, 0));
                text += &format!(", and {}", self.inject(&loss, before_power_loss));
            }
        }
        Some(text)
    }

    /// Waits for the visit that gets a fault. The thread stays suspended while the occurrence is kept.
    async fn next_fault(&mut self) -> (DueSiteFault, Option<Occurrence>) {
        while let Some(change) = self.changes.next().await {
            let Action::Changes { operation, path, .. } = change.event.action.clone() else { continue };
            let site = site_name(operation, relative_path(&path, &self.folder));
            let nth = self.count_visit(&site, operation);
            let Some(fault) = self.decide(&site, nth) else { continue };
            let is_after =
                matches!(fault, SiteFault::Crash(Side::After) | SiteFault::PowerLoss(Side::After, _));
            let held = if is_after { change.complete().await } else { Some(change) };
            return (DueSiteFault { fault, site, operation, path: path.to_string() }, held);
        }
        pending().await
    }

    /// Returns the number of earlier visits with this name.
    fn count_visit(&mut self, name: &str, operation: DiskOperation) -> u64 {
        let nth = *self.visits.entry(name.to_owned()).and_modify(|count| *count += 1).or_default();
        let second = (self.stage.world().now() - self.began).as_secs();
        let visit = SiteVisit { nth, second, ..self.next };
        *if operation == DiskOperation::Sync { &mut self.next.syncs } else { &mut self.next.changes } += 1;
        if let Some(Surveyor { stack, indices, survey: Survey { sites } }) = &mut self.surveyor {
            let index = *indices.entry((name.to_owned(), stack())).or_insert(sites.len());
            if index == sites.len() {
                sites.push(SurveyedSite { name: name.to_owned(), operation, count: 0, visits: Vec::new() });
            }
            let site = &mut sites[index];
            site.count += 1;
            site.visits.truncate(MAX_VISITS - 1);
            site.visits.push(visit);
        }
        nth
    }

    fn decide(&self, site: &str, nth: u64) -> Option<SiteFault> {
        let (stream, is_first) = (site_stream(site), self.next.changes + self.next.syncs <= 1);
        guard::unguarded(|| snapshot_before(&stream, nth, is_first));
        self.stage.context().faults.with_log(|log| log.reach_site(key_of(site), || site.to_owned()));
        let planned = self.planned.as_ref().filter(|trial| trial.name == site && trial.nth == nth);
        let code = planned.map_or(0, |trial| trial.fault.code());
        SiteFault::from_code(self.stage.world().stream(&stream).preset_below(SiteFault::CODES, code))
    }

    /// Applies a fault, and returns the words for it.
    fn inject(&self, due: &DueSiteFault, before_power_loss: &mut dyn FnMut()) -> String {
        let (world, kind) = (self.stage.world(), due.fault.kind(due.operation));
        let place = place_of(
            due.fault,
            &due.site,
            &format!("{} {}", due.operation.verb(), relative_path(&due.path, &self.folder)),
        );
        let text = format!("a {} {place}", kind.name().noun);
        world.note_on(self.node, &format!("fault: {text}"));
        self.stage.context().faults.with_log(|log| {
            log.strike_site(key_of(&due.site));
            log.add_site_fault(world, self.node, kind, &place);
        });
        let site = place_of(due.fault, &due.site, &due.site);
        self.stage.context().evidence.note_swept_fault(SweptFault { kind: kind.written(), site: Some(site) });
        if kind == Kind::PowerLosses {
            before_power_loss();
        }
        due.fault.apply(world, self.node, due.operation, &due.path);
        text
    }
}

impl DueSiteFault {
    fn at_success(fault: SiteFault) -> DueSiteFault {
        DueSiteFault { fault, site: SUCCESS.to_owned(), operation: DiskOperation::Sync, path: String::new() }
    }
}

fn key_of(site: &str) -> u64 {
    site.bytes().fold(0, |hash, byte| stormglass_sim::chance::split_mix(&mut (hash ^ u64::from(byte))))
}

/// Says where a fault strikes a site. `change` names the disk change.
fn place_of(fault: SiteFault, site: &str, change: &str) -> String {
    match fault {
        _ if site == SUCCESS => "after the exit with 0".to_owned(),
        SiteFault::Crash(Side::Before) | SiteFault::PowerLoss(Side::Before, _) => {
            format!("before `{change}`")
        }
        SiteFault::Crash(Side::After) | SiteFault::PowerLoss(Side::After, _) => format!("after `{change}`"),
        SiteFault::Error => format!("at `{change}`"),
        SiteFault::FullDisk => format!("from `{change}` on"),
    }
}
