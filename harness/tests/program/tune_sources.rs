//! Tests tunings that start from the user's data (`tune --from`).

use crate::faults::can_inject;
use crate::runs::cluster_permit;
use crate::sandbox::Sandbox;
use crate::tools::has;
use crate::tunes::killed_at;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// An RDB file with one string in the database 3. A checksum of zero is not verified.
const RDB: &[u8] = b"REDIS0009\xfe\x03\x00\x04name\x0cconfidential\xff\0\0\0\0\0\0\0\0";
/// The same with a key that expired in 1970.
const EXPIRED_RDB: &[u8] = b"REDIS0009\xfe\x00\xfd\x01\0\0\0\x00\x01a\x01b\xff\0\0\0\0\0\0\0\0";

fn args<'a>(system: &'a str, source: &'a str) -> Vec<&'a str> {
    let flags = "tune --rto 30s --write-rate 200/s --for 4m --system".split(' ');
    flags.chain([system, "--from", source]).collect()
}

/// Returns the message with which the data are refused, and asserts that nothing was measured or kept.
fn refusal(sandbox: &Sandbox, system: &str, source: &str) -> String {
    let (code, _, stderr) = sandbox.run(&args(system, source));
    assert_eq!(code, 254, "{stderr}");
    assert!(!stderr.contains("measuring"), "{stderr}");
    let runs = sandbox.dir.path().join("runs");
    for tuning in fs::read_dir(runs.join("tune").join(system)).unwrap() {
        assert!(!tuning.unwrap().path().join("states").exists());
    }
    fs::remove_dir_all(runs).unwrap();
    stderr
}

/// Runs a tuning until it has accepted the data, and returns the data directory of its base state.
fn imported(sandbox: &Sandbox, system: &str, source: &str) -> PathBuf {
    let (args, parent) = (args(system, source), format!("runs/tune/{system}"));
    let tuning = killed_at(sandbox, &args, &parent, "measurements.jsonl", "\n");
    let states = Path::new(&tuning).join("states");
    assert_eq!(mode(&states), 0o700);
    let mut entries = fs::read_dir(states).unwrap().flatten();
    let base = entries.find(|entry| entry.file_name().to_string_lossy().starts_with("base-"));
    base.unwrap().path().join("n1")
}

fn mode(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

fn write(sandbox: &Sandbox, name: &str, content: &[u8]) {
    let path = sandbox.dir.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

#[test]
fn data_that_redis_does_not_load_are_refused_before_anything_is_measured() {
    if !has(&["redis-server"]) || !can_inject("kill") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let manifest = b"file cache.aof.1.base.rdb seq 1 type b\n";
    for (name, content) in [
        ("renamed/appendonlydir/cache.aof.1.base.rdb", RDB),
        ("renamed/appendonlydir/cache.aof.manifest", manifest),
        ("snapshot/dump.rdb", RDB),
        ("expired/dump.rdb", EXPIRED_RDB),
        ("stale/dump.rdb", RDB),
        ("stale/production.rdb", &[0; 10_000]),
        ("damaged/dump.rdb", &RDB[..20]),
    ] {
        write(&sandbox, name, content);
    }
    for (system, source, expected) in [
        ("redis-sentinel", "renamed", "has not read the data"),
        ("redis-sentinel", "snapshot", "pass --from"),
        ("redis-rdb", "expired", "it has loaded no key"),
        ("redis-rdb", "expired/dump.rdb", "it has loaded no key"),
        ("redis-rdb", "stale", "not `production.rdb`"),
        ("redis-rdb", "damaged", "has exited"),
    ] {
        let message = refusal(&sandbox, system, source);
        assert!(message.contains(expected), "{source}: {message}");
    }
    let base = imported(&sandbox, "redis-rdb", "snapshot");
    assert!(base.join("dump.rdb").exists());
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_postgresql_starts_on_a_directory_as_initdb_creates_it() {
    let Some(initdb) = crate::tools::initdb() else {
        return;
    };
    if !has(&["python3"]) || !can_inject("kill") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let original = sandbox.dir.path().join("pg/postgresql");
    // initdb refuses to run as root. Its superuser is not called `postgres`.
    let created = Command::new("unshare")
        .arg("--map-user=65534")
        .arg(initdb)
        .args(["--no-sync", "-D"])
        .arg(&original)
        .output()
        .unwrap();
    assert!(created.status.success(), "{created:?}");
    let settings = format!("data_directory = '{}'\nport = 5433\n", original.display());
    fs::write(original.join("postgresql.conf"), settings).unwrap();
    let control = || fs::read(original.join("global/pg_control")).unwrap();
    let before = control();
    for source in ["pg/postgresql", "pg"] {
        let copy = imported(&sandbox, "postgresql-single", source).join("postgresql");
        assert_eq!(
            [mode(&copy), mode(&copy.join("PG_VERSION"))],
            [0o700, 0o600]
        );
        let tuning = results::experiment::Experiment::read(copy.ancestors().nth(4).unwrap());
        assert_eq!(tuning.unwrap().axis, "max_wal_size");
        fs::remove_dir_all(sandbox.dir.path().join("runs")).unwrap();
    }
    assert!(control() == before);

    fs::write(original.join("PG_VERSION"), "9.6\n").unwrap();
    let message = refusal(&sandbox, "postgresql-single", "pg");
    assert!(message.contains("incompatible with server"), "{message}");
}

#[test]
#[ignore = "slow: CONTRIBUTING.md"]
fn slow_no_maintenance_changes_the_users_data() {
    if !has(&["python3"]) || !can_inject("kill") {
        return;
    }
    let (_permit, sandbox) = (cluster_permit(), Sandbox::on_disk());
    let stores = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stores");
    let read = |name| fs::read_to_string(stores.join(name)).unwrap();
    sandbox.write("planted.py", &read("planted.py"));
    sandbox.write("planted.yaml", &(read("planted.yaml") + "tuning: {}\n"));
    write(&sandbox, "data/log", b"[\"key\", \"value\"]\n");
    let maintenance_log = sandbox.dir.path().join("maintenance.txt");
    let set = format!("told={}", maintenance_log.display());
    let flags = "--nodes 1 --vary every --values 100 --set".split(' ');
    let args = Vec::from_iter(
        args("planted.yaml", "data")
            .into_iter()
            .chain(flags)
            .chain([&*set]),
    );
    killed_at(
        &sandbox,
        &args,
        "runs/tune/planted",
        "measurements.jsonl",
        "throughput",
    );
    assert!(!maintenance_log.exists());
}
