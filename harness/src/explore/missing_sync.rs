//! The syncs that may be missing, by what a power loss has destroyed. A reduction names one only after the failure has
//! vanished in a run in which the disk performed just that sync.

use itertools::Itertools;
use results::explore::Finding;
use testbed::disk::Point;

/// Maximum number of syncs that are tried. Each takes a run.
const MAX_CANDIDATES: usize = 4;

pub(super) struct Candidate {
    /// The point after which the disk syncs.
    pub point: Point,
    /// The sentence for the finding.
    pub description: String,
}

/// Returns the candidates for a store that survives the same crash without the loss, the most likely first.
///
/// Name operations come oldest first, because on ext4 and xfs a sync after a later one would also save the culprit.
pub(super) fn candidates(finding: &Finding) -> Vec<Candidate> {
    fn without_node(line: &str) -> &str {
        line.split_once(": ").map_or(line, |(_, rest)| rest)
    }
    let files = |state: &'static str| {
        let files = finding.unsynced_files.iter();
        files.filter_map(move |file| without_node(file).strip_suffix(state))
    };
    let candidates: Vec<_> = match finding.conditions.as_str() {
        "lost-data" => {
            let closed = files(" (closed)")
                .map(|file| for_file(file, "which had been written and closed without one"));
            let open = files(" (open)").map(|file| {
                for_file(
                    file,
                    "before the store acknowledges or relies on what it wrote there",
                )
            });
            closed.chain(open).flatten().collect()
        }
        "ordered" | "posix" => {
            let operations = finding.lost_operations.iter();
            operations
                .filter_map(|line| for_operation(without_node(line)))
                .collect()
        }
        _ => Vec::new(),
    };
    let distinct = candidates
        .into_iter()
        .unique_by(|candidate| candidate.point.clone());
    distinct.take(MAX_CANDIDATES).collect()
}

fn for_file(path: &str, detail: &str) -> Option<Candidate> {
    Some(Candidate {
        point: format!("after write {path}").parse().ok()?,
        description: format!("fsync of `{path}`, {detail}"),
    })
}

fn for_operation(operation: &str) -> Option<Candidate> {
    let point: Point = format!("after {operation}").parse().ok()?;
    let (_, path) = operation
        .rsplit_once(" -> ")
        .or(operation.split_once(' '))?;
    let directory = path
        .rsplit_once('/')
        .map_or(".", |(directory, _)| directory);
    let description = match point.operation() {
        "truncate" => format!("fsync of `{path}` after the change of its length"),
        "fallocate" | "xattr" => format!("fsync of `{path}` after `{operation}`"),
        _ => format!("fsync of the directory `{directory}` after `{operation}`"),
    };
    Some(Candidate { point, description })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn descriptions(conditions: &str) -> Vec<String> {
        let finding = Finding {
            conditions: conditions.into(),
            unsynced_files: ["n1: log (open)", "n1: snap/7.db (closed)"]
                .map(String::from)
                .into(),
            lost_operations: [
                "n1: unlink db-journal",
                "n1: rename snap/7.tmp -> snap/7.db",
                "n2 (fault 4): rename snap/8.tmp -> snap/8.db",
                "n2 (fault 4): truncate log",
                "n2 (fault 4): and 3 more",
            ]
            .map(String::from)
            .into(),
            ..Finding::default()
        };
        Vec::from_iter(
            candidates(&finding)
                .into_iter()
                .map(|each| each.description),
        )
    }

    #[test]
    fn each_kind_of_lost_operation_is_tried_once_and_the_oldest_first() {
        assert_eq!(
            descriptions("ordered"),
            [
                "fsync of the directory `.` after `unlink db-journal`",
                "fsync of the directory `snap` after `rename snap/7.tmp -> snap/7.db`",
                "fsync of `log` after the change of its length",
            ]
        );
    }

    #[test]
    fn closed_files_come_first_and_other_conditions_have_no_candidates() {
        let files = descriptions("lost-data");
        assert!(files[0].starts_with("fsync of `snap/7.db`, which"));
        assert!(files[1].starts_with("fsync of `log`, before"));
        assert!(descriptions("kill").is_empty() && descriptions("torn-write").is_empty());
    }
}
