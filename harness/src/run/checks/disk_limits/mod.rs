//! The check `simulated-disk`: a run proves nothing where the simulated disk has differed from a real one.
//!
//! This file records what the disks report: the calls that they have refused although ext4 accepts them, and the data that
//! the servers keep outside them. `causes` decides which refusals can explain a failure, and `verdict` applies that to the checks.

mod causes;
mod verdict;

pub(crate) use verdict::apply;

use crate::exit::{At as _, Failure, Result};
use crate::run::load::interpreter::Clock;
use crate::run::prepare::PreparedRun;
use checker::Validity;
use futures::future::join_all;
use results::{Results, RunDir};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::time::Instant;
use systems::{System, log_excerpt};
use testbed::NodeId;
use testbed::disk::{Disk, ExternalLink};

/// The name of the check. It is reported only if there is something to say.
const CHECK: &str = "simulated-disk";
const FILE: &str = "simulated-disk.json";
/// Stands for the node of the disk that all nodes share.
const SHARED: &str = "{shared}";

/// The content of [`FILE`], which exists in every run on simulated disks.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    refusals: Vec<Refusal>,
    external_links: Vec<Link>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    external_files: Vec<ExternalFile>,
    /// The error of a cluster that did not start, if a refusal may be the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    start_failure: Option<String>,
}

/// The first refusal of a call on a node.
#[derive(Clone, Serialize, Deserialize)]
struct Refusal {
    node: String,
    /// 0 if it was before the load.
    time: u64,
    call: String,
    path: String,
    errno: i32,
    affects_data: bool,
}

#[derive(Serialize, Deserialize)]
struct Link {
    node: String,
    #[serde(flatten)]
    link: ExternalLink,
}

/// A file outside the simulated disk in which a server has changed data.
#[derive(Serialize, Deserialize)]
pub(crate) struct ExternalFile {
    node: String,
    file: String,
}

impl ExternalFile {
    /// Looks for one on a node. It blocks.
    pub(crate) fn find(
        system: &dyn System,
        node: &NodeId,
        disk: &dyn Disk,
    ) -> testbed::Result<Option<Self>> {
        // A store that is built in is known to keep all its data in the data directory.
        let Some(scratch) = system.software().map(|software| software.scratch_files()) else {
            return Ok(None);
        };
        let server = (system.servers()).and_then(|servers| servers.processes().get(node));
        let found = disk.external_file(server.as_ref(), &scratch)?;
        Ok(found.map(|file| Self {
            node: node.to_string(),
            file,
        }))
    }

    /// Says what was found, and what to do about it.
    pub(crate) fn describe(&self) -> String {
        let Self { node, file } = self;
        format!(
            "{node} wrote `{file}` outside the simulated disk, so the faults of its disk prove nothing about that data. Keep the \
             store's data in {{data}} or in a declared volume, or list the file under `server.scratch` if a restart does not need \
             it (docs/faults.md)"
        )
    }
}

impl Record {
    /// Returns `None` for a run without simulated disks.
    fn read(directory: &RunDir) -> io::Result<Option<Self>> {
        match std::fs::read(directory.path().join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => Ok(Some(serde_json::from_slice(&text?)?)),
        }
    }

    fn write(&self, directory: &RunDir) -> Result<()> {
        let path = directory.path().join(FILE);
        std::fs::write(&path, serde_json::to_vec_pretty(self)?).harness_at(&path)
    }

    /// Adds what a disk has reported later. A machine that has rebooted has forgotten its earlier refusals.
    fn merge(&mut self, later: Self) {
        for refusal in later.refusals {
            let is_same =
                |known: &Refusal| (&known.node, &known.call) == (&refusal.node, &refusal.call);
            if !self.refusals.iter().any(is_same) {
                self.refusals.push(refusal);
            }
        }
        self.external_links.extend(later.external_links);
        self.external_files.extend(later.external_files);
    }
}

/// Records what the disks report. Call it before the load, without a clock, and again after it.
pub(crate) async fn save(
    prepared: &PreparedRun,
    directory: &RunDir,
    clock: Option<Clock>,
) -> Result<()> {
    let Some(environment) = &prepared.environment else {
        return Ok(());
    };
    let nodes = environment.nodes().iter();
    let disks = nodes.filter_map(|node| Some((node.id().to_string(), node.disk()?)));
    let disks = disks.chain(
        environment
            .shared_disk()
            .map(|disk| (SHARED.to_owned(), disk)),
    );
    let query = |(node, disk)| {
        let system = prepared.system.clone();
        testbed::blocking::spawn(move || query(system.as_ref(), node, disk, clock))
    };
    let reports = join_all(disks.map(query)).await;
    if reports.is_empty() {
        return Ok(());
    }
    let mut record = Record::read(directory)
        .harness_at(directory.path())?
        .unwrap_or_default();
    for report in reports {
        match report {
            Ok(Ok(report)) => record.merge(report),
            // The run reports an unreachable machine elsewhere.
            Ok(Err(error)) => tracing::warn!(%error, "cannot list what a disk has refused"),
            Err(error) => return Err(Failure::harness(error)),
        }
    }
    record.write(directory)
}

fn query(
    system: &dyn System,
    node: String,
    disk: Arc<dyn Disk>,
    clock: Option<Clock>,
) -> testbed::Result<Record> {
    // The delay of a remote disk's response must not move a refusal behind its consequences.
    let now = Instant::now();
    let refusals = disk.refusals()?.into_iter().map(|refusal| Refusal {
        node: node.clone(),
        time: (clock.zip(now.checked_sub(refusal.age)))
            .map_or(0, |(clock, then)| clock.time_of(then)),
        call: refusal.call,
        path: refusal.path,
        errno: refusal.errno,
        affects_data: refusal.affects_data,
    });
    let links = if clock.is_some() {
        disk.external_links()?
    } else {
        Vec::new()
    };
    let links = links.into_iter().map(|link| Link {
        node: node.clone(),
        link,
    });
    let external_file = if clock.is_some() && node != SHARED {
        ExternalFile::find(system, &NodeId::new(node.as_str()), disk.as_ref())?
    } else {
        None
    };
    Ok(Record {
        refusals: refusals.collect(),
        external_files: Vec::from_iter(external_file),
        external_links: links.collect(),
        start_failure: None,
    })
}

/// Turns a failure before the load into a run without operations, whose verdict is unknown, if a refusal may have caused it.
/// Returns any other failure.
pub(crate) async fn excuse_start(
    prepared: &PreparedRun,
    directory: &RunDir,
    failure: Failure,
) -> Result<()> {
    let history = directory.history();
    if matches!(failure, Failure::Usage(_))
        || history.exists()
        || save(prepared, directory, None).await.is_err()
    {
        return Err(failure);
    }
    let error = log_excerpt::one_line(&failure.to_string());
    match Record::read(directory) {
        Ok(Some(mut record))
            if !record.refusals.is_empty() || causes::names_unsupported_call(&error) =>
        {
            record.start_failure = Some(error);
            record.write(directory)?;
            std::fs::write(&history, "").harness_at(&history)
        }
        _ => Err(failure),
    }
}

/// Returns why the simulated disk has left a run undecided, if it has. More runs of the same store would end alike.
pub(crate) fn obstacle(results: &Results) -> Option<&str> {
    let verdict = results.checks.get(CHECK)?;
    let is_deciding = (results.valid, verdict.valid) == (Validity::Unknown, Validity::Unknown);
    is_deciding.then_some(&verdict.reason)
}
