//! Reads this job's shard from the environment variables of CI servers and job schedulers.

use super::Shard;
use super::shard::shard;

/// The environment variable that sets the shard, such as `2/4`, for job schedulers that are not listed below.
const OWN_SHARD: &str = "STORMGLASS_SHARD";

/// The environment variable with the number of shards, for job schedulers that do not provide it.
const SHARD_COUNT: &str = "STORMGLASS_SHARDS";

/// For each scheduler: the environment variable with a job's index, the index of the first job, and the environment
/// variable with the number of jobs.
const SCHEDULERS: [(&str, u64, &str); 6] = [
    ("CI_NODE_INDEX", 1, "CI_NODE_TOTAL"), // GitLab
    ("BUILDKITE_PARALLEL_JOB", 0, "BUILDKITE_PARALLEL_JOB_COUNT"),
    ("CIRCLE_NODE_INDEX", 0, "CIRCLE_NODE_TOTAL"),
    ("SYSTEM_JOBPOSITIONINPHASE", 1, "SYSTEM_TOTALJOBSINPHASE"), // Azure Pipelines
    ("AWS_BATCH_JOB_ARRAY_INDEX", 0, "AWS_BATCH_JOB_ARRAY_SIZE"),
    ("JOB_COMPLETION_INDEX", 0, SHARD_COUNT), // Kubernetes
];

type JobEnvironment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns this job's shard, if it has one, and the environment variable that specifies it.
///
/// # Errors
/// If two environment variables name different shards, or the number of shards is unknown.
pub(crate) fn shard_of_environment(
    environment: JobEnvironment<'_>,
) -> Result<Option<(Shard, &'static str)>, String> {
    let mut found: Vec<(Shard, &'static str)> = Vec::new();
    if let Some(text) = text(environment, OWN_SHARD) {
        found.push((shard(&text).map_err(|error| format!("{OWN_SHARD}: {error}"))?, OWN_SHARD));
    }
    found.extend(slurm(environment)?);
    for (index, first, total) in SCHEDULERS {
        let Some(job) = number(environment, index)?.filter(|_| !is_job_of_matrix(environment, index)) else {
            continue;
        };
        let Some(of) = number(environment, total)? else {
            return Err(format!(
                "{index} is set, but {total} is not, so the number of parts is unknown; set it, or use --shard I/N (1/1 is \
                 the whole campaign)"
            ));
        };
        found.push((shard_of_job(index, job, first, of)?, index));
    }
    // Some CI servers number every job, also the only one of its kind.
    found.retain(|(shard, variable)| shard.of > 1 || *variable == OWN_SHARD);
    let Some(&(shard, variable)) = found.first() else { return Ok(None) };
    match found.iter().find(|(other, _)| *other != shard) {
        None => Ok(Some((shard, variable))),
        Some((other, contradicting)) => Err(format!(
            "{variable} says that this is part {shard} of the campaign, {contradicting} that it is part {other}; unset one of \
             them, or use --shard I/N"
        )),
    }
}

/// Returns whether the variable `index` numbers the jobs of a matrix. These test different things, so each needs all seeds.
fn is_job_of_matrix(environment: JobEnvironment<'_>, index: &str) -> bool {
    match index {
        // GitLab calls a shard `fuzz 2/4`, and a job of a matrix `fuzz: [value]`.
        "CI_NODE_INDEX" => text(environment, "CI_JOB_NAME").is_some_and(|name| name.ends_with(']')),
        "SYSTEM_JOBPOSITIONINPHASE" => {
            text(environment, "SYSTEM_PARALLELEXECUTIONTYPE").is_some_and(|kind| kind == "MultiConfiguration")
        }
        _ => false,
    }
}

/// Returns this task's shard if it is part of a Slurm job array.
///
/// If [`SHARD_COUNT`] is set, it gives the number of shards, and the task id is the shard index. This is
/// needed to resubmit a single task, which Slurm describes as an array of size one.
fn slurm(environment: JobEnvironment<'_>) -> Result<Option<(Shard, &'static str)>, String> {
    const TASK: &str = "SLURM_ARRAY_TASK_ID";
    let Some(task) = number(environment, TASK)? else { return Ok(None) };
    if let Some(of) = number(environment, SHARD_COUNT)? {
        return Ok(Some((shard_of_job(TASK, task, 1, of)?, TASK)));
    }
    let read = |name: &str| number(environment, &format!("SLURM_ARRAY_TASK_{name}"));
    let step = read("STEP")?.unwrap_or(1).max(1);
    let (Some(count), Some(first)) = (read("COUNT")?, read("MIN")?) else {
        return Err(format!(
            "{TASK} is set, but SLURM_ARRAY_TASK_COUNT and SLURM_ARRAY_TASK_MIN are not, so the number of parts is unknown; \
             use --shard I/N (1/1 is the whole campaign)"
        ));
    };
    let last = first.saturating_add(count.saturating_sub(1).saturating_mul(step));
    // Only an array of several tasks, evenly numbered from 0 or 1, is taken to be a whole campaign.
    if count < 2 || first > 1 || read("MAX")?.is_some_and(|max| max != last) {
        return Err(format!(
            "{TASK} is {task}, in an array of {count}, which may be only some parts of a campaign; number the tasks from 1 and \
             set {SHARD_COUNT} to the number of all parts, or use --shard I/N (1/1 is the whole campaign)"
        ));
    }
    Ok(Some((shard_of_job(TASK, task / step, first / step, count)?, TASK)))
}

/// Converts the job `number` in `variable`, which counts from `first`, to one of `of` shards.
fn shard_of_job(variable: &str, number: u64, first: u64, of: u64) -> Result<Shard, String> {
    match number.checked_sub(first) {
        Some(before) if before < of => Ok(Shard { index: before + 1, of }),
        _ => {
            let last = first.saturating_add(of).saturating_sub(1);
            Err(format!("{variable} is {number}; with {of} parts it must be a number from {first} to {last}"))
        }
    }
}

/// Returns the value of an environment variable, or `None` if it is unset or empty.
fn text(environment: JobEnvironment<'_>, name: &str) -> Option<String> {
    environment(name).filter(|text| !text.is_empty())
}

fn number(environment: JobEnvironment<'_>, name: &str) -> Result<Option<u64>, String> {
    let Some(text) = text(environment, name) else { return Ok(None) };
    text.parse().map(Some).map_err(|_| format!("{name} is '{text}', which is not a number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(variables: &[(&str, &str)]) -> Result<Option<(Shard, &'static str)>, String> {
        shard_of_environment(&|name| {
            variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn each_scheduler_is_recognized() {
        for (variables, index, of) in [
            (&[("STORMGLASS_SHARD", "4/4")][..], 4, 4),
            (&[("CI_NODE_INDEX", "2"), ("CI_NODE_TOTAL", "5")], 2, 5),
            (&[("BUILDKITE_PARALLEL_JOB", "2"), ("BUILDKITE_PARALLEL_JOB_COUNT", "5")], 3, 5),
            (&[("CIRCLE_NODE_INDEX", "0"), ("CIRCLE_NODE_TOTAL", "4")], 1, 4),
            (&[("SYSTEM_JOBPOSITIONINPHASE", "4"), ("SYSTEM_TOTALJOBSINPHASE", "4")], 4, 4),
            (&[("AWS_BATCH_JOB_ARRAY_INDEX", "9"), ("AWS_BATCH_JOB_ARRAY_SIZE", "10")], 10, 10),
            (&[("JOB_COMPLETION_INDEX", "0"), ("STORMGLASS_SHARDS", "3")], 1, 3),
        ] {
            assert_eq!(read(variables), Ok(Some((Shard { index, of }, variables[0].0))));
        }
        for only_job in [
            &[][..],
            // GitLab sets the total of every job, and no index where there is one job.
            &[("CI_NODE_TOTAL", "1")],
            &[("CIRCLE_NODE_INDEX", "0"), ("CIRCLE_NODE_TOTAL", "1")],
            &[("SYSTEM_JOBPOSITIONINPHASE", "1"), ("SYSTEM_TOTALJOBSINPHASE", "1")],
            &[("STORMGLASS_SHARD", "")],
            &[("CI_NODE_INDEX", "2"), ("CI_NODE_TOTAL", "4"), ("CI_JOB_NAME", "fuzz: [raft 2/4]")],
            &[
                ("SYSTEM_JOBPOSITIONINPHASE", "2"),
                ("SYSTEM_TOTALJOBSINPHASE", "4"),
                ("SYSTEM_PARALLELEXECUTIONTYPE", "MultiConfiguration"),
            ],
        ] {
            assert_eq!(read(only_job), Ok(None), "{only_job:?}");
        }
    }

    #[test]
    fn a_slurm_task_is_the_same_part_in_its_array_and_alone() {
        let slurm = |[task, min, max, count]: [&str; 4], step: &str, parts: &str| {
            read(&[
                ("SLURM_ARRAY_TASK_ID", task),
                ("SLURM_ARRAY_TASK_MIN", min),
                ("SLURM_ARRAY_TASK_MAX", max),
                ("SLURM_ARRAY_TASK_COUNT", count),
                ("SLURM_ARRAY_TASK_STEP", step),
                ("STORMGLASS_SHARDS", parts),
            ])
            .map(|found| found.map(|(shard, _)| shard.to_string()))
        };
        let part = |text: &str| Ok(Some(text.to_owned()));
        assert_eq!(slurm(["2", "0", "3", "4"], "1", ""), part("3/4"));
        assert_eq!(slurm(["2", "1", "4", "4"], "1", ""), part("2/4"));
        assert_eq!(slurm(["20", "0", "30", "4"], "10", ""), part("3/4"));
        for array in [["3", "1", "4", "4"], ["3", "3", "3", "1"], ["3", "2", "3", "2"]] {
            assert_eq!(slurm(array, "1", "4"), part("3/4"), "{array:?}");
        }
        for some in [["3", "3", "3", "1"], ["1", "1", "1", "1"], ["3", "2", "3", "2"], ["3", "1", "3", "2"]] {
            assert!(slurm(some, "1", "").is_err_and(|error| error.contains("STORMGLASS_SHARDS")), "{some:?}");
        }
        assert!(slurm(["0", "0", "3", "4"], "1", "4").is_err(), "the tasks are not numbered from 1");
    }

    #[test]
    fn contradictions_are_named() {
        let gitlab = [("CI_NODE_INDEX", "2"), ("CI_NODE_TOTAL", "4")];
        let both = |text| read(&[gitlab[0], gitlab[1], ("STORMGLASS_SHARD", text)]);
        assert_eq!(both("2/4"), Ok(Some((Shard { index: 2, of: 4 }, "STORMGLASS_SHARD"))));
        for other in ["1/4", "1/1"] {
            let error = both(other).unwrap_err();
            assert!(
                error.contains("STORMGLASS_SHARD says") && error.contains("CI_NODE_INDEX that"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_incomplete_description_is_an_error() {
        for (variables, needed) in [
            (&[("STORMGLASS_SHARD", "5/4")][..], "5/4"),
            (&[("JOB_COMPLETION_INDEX", "0")], "STORMGLASS_SHARDS"),
            (&[("SLURM_ARRAY_TASK_ID", "3")], "SLURM_ARRAY_TASK_COUNT"),
            (&[("CI_NODE_INDEX", "3")], "CI_NODE_TOTAL"),
            (&[("CI_NODE_INDEX", "6"), ("CI_NODE_TOTAL", "5")], "from 1 to 5"),
            (&[("CI_NODE_INDEX", "x"), ("CI_NODE_TOTAL", "5")], "not a number"),
        ] {
            assert!(read(variables).is_err_and(|error| error.contains(needed)), "{variables:?}");
        }
    }
}
