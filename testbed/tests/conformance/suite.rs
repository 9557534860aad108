//! Runs test cases sequentially, prints the result of each, and counts them.

use crate::cases::{self, CaseResult};
use crate::{held_requests, measurements, syncs};
use std::path::Path;
use std::sync::Arc;
use testbed::Environment;

pub struct Suite {
    environment: String,
    filters: Vec<String>,
    passed: usize,
    failed: usize,
}

impl Suite {
    pub fn new(environment: &str, filters: &[&str]) -> Self {
        Self {
            environment: environment.to_owned(),
            filters: filters.iter().copied().map(String::from).collect(),
            passed: 0,
            failed: 0,
        }
    }

    pub fn run(&mut self, name: &str, case: impl FnOnce() -> CaseResult) {
        let title = format!("{}::{name}", self.environment);
        if !self.filters.is_empty() && !self.filters.iter().any(|part| title.contains(part)) {
            return;
        }
        match case() {
            Ok(()) => {
                self.passed += 1;
                println!("test {title} ... ok");
            }
            Err(error) => {
                self.failed += 1;
                println!("test {title} ... FAILED: {error}");
            }
        }
    }

    pub fn end(self) -> CaseResult {
        println!(
            "{}: {} passed; {} failed",
            self.environment, self.passed, self.failed
        );
        match self.failed {
            0 => Ok(()),
            failed => Err(format!("{failed} failed").into()),
        }
    }
}

/// Runs every case of [`cases`], [`held_requests`], [`syncs`] and [`measurements`], each in a fresh environment.
pub fn cases(name: &str, directory: &Path, filters: &[&str]) -> CaseResult {
    let mut suite = Suite::new(name, filters);
    macro_rules! each {
        ($module:ident: $($case:ident),+ $(,)?) => {
            $( suite.run(stringify!($case), || {
                run_in_new_environment(name, &directory.join(stringify!($case)), $module::$case)
            }); )+
        };
    }
    each!(
        cases:
        every_node_has_its_own_address_directory_and_name,
        a_process_is_stopped_continued_and_killed,
        a_program_that_is_missing_is_named_in_the_error,
        a_client_reaches_a_node_and_is_refused_where_none_listens,
        a_cut_stops_one_direction_only,
        heal_restores_every_link,
        a_slow_link_is_slow_or_refused_by_name,
        an_established_connection_survives_a_cut_without_losing_a_byte,
        a_resetting_cut_aborts_an_established_connection,
        a_connection_opened_during_a_cut_waits_for_its_end,
        bulk_data_arrives_whole,
        a_node_in_namespaces_has_its_hostname_and_knows_the_others,
        a_file_is_written_to_a_node_and_read_back,
        teardown_leaves_no_process,
    );
    each!(
        held_requests:
        a_held_request_arrives_after_a_newer_one,
        a_held_request_of_two_megabytes_arrives_whole,
        a_held_request_is_released_by_heal,
        a_held_request_does_not_cross_a_cut,
    );
    each!(
        syncs:
        a_sync_saves_the_data_and_names_of_its_own_node,
        a_syncfs_fails_on_a_failing_disk,
    );
    each!(measurements: info_round_trip, info_throughput, info_bulk);
    if name == "ssh" {
        use crate::machines;
        each!(machines: info_cut_latency);
    }
    suite.end()
}

fn run_in_new_environment<F>(
    name: &str,
    directory: &Path,
    case: impl FnOnce(Arc<dyn Environment>) -> F,
) -> CaseResult
where
    F: Future<Output = CaseResult>,
{
    crate::runtime().block_on(async {
        let env = open(name, directory).await?;
        let outcome = case(env.clone()).await;
        env.teardown().await?;
        outcome
    })
}

async fn open(
    name: &str,
    directory: &Path,
) -> Result<Arc<dyn Environment>, Box<dyn std::error::Error + Send + Sync>> {
    if name == "ssh" {
        return crate::machines::open(directory).await;
    }
    Ok(testbed::open(name, crate::NODES, directory).await?)
}
