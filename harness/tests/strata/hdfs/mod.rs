//! A real HDFS in one Java process: see `Hdfs.java`.

use crate::servers::free_address;
use crate::tools::{has, skip};
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(600);

pub struct Hdfs {
    pub url: String,
    child: Child,
    commands_sent: usize,
    dir: tempfile::TempDir,
}

impl Hdfs {
    /// Starts HDFS. Returns `None`, after reporting the skip, if it is not installed.
    pub fn start() -> Option<Self> {
        let manifest_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
        let jars = manifest_dir.join("../target/hdfs");
        // Running a Java source file also needs the compiler.
        if !has(&["java", "javac"]) {
            return None;
        }
        if !fs::read_dir(&jars).is_ok_and(|mut files| files.next().is_some()) {
            skip("Hadoop is not in target/hdfs: .ci/packages downloads it with Maven");
            return None;
        }
        let dir = tempfile::tempdir().unwrap();
        let addresses = [(); 4].map(|()| free_address());
        let output = File::create(dir.path().join("output")).unwrap();
        let child = Command::new("java")
            .args([
                "-Xmx512m",
                "-XX:+UseSerialGC",
                "-XX:TieredStopAtLevel=1",
                "-XX:-UsePerfData",
                "-Djava.io.tmpdir=.",
                "-cp",
            ])
            .args([
                jars.join("*"),
                manifest_dir.join("tests/integration/hdfs/Hdfs.java"),
            ])
            .args(addresses.map(|address| address.port().to_string()))
            .env("HADOOP_USER_NAME", "strata")
            .current_dir(&dir)
            .stdin(Stdio::piped())
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .expect("java");
        let url = format!("webhdfs://{},{}/backup/strata", addresses[1], addresses[3]);
        let mut hdfs = Self {
            url,
            child,
            commands_sent: 0,
            dir,
        };
        hdfs.await_ready();
        Some(hdfs)
    }

    pub fn order(&mut self, order: &str) {
        writeln!(self.child.stdin.as_ref().unwrap(), "{order}").unwrap();
        self.commands_sent += 1;
        self.await_ready();
    }

    fn await_ready(&mut self) {
        let end = Instant::now() + TIMEOUT;
        loop {
            let is_running = self.child.try_wait().unwrap().is_none();
            let output = fs::read_to_string(self.dir.path().join("output")).unwrap();
            if output.lines().filter(|line| *line == "ready").count() > self.commands_sent {
                return;
            }
            assert!(
                is_running && Instant::now() < end,
                "HDFS is not ready:\n{output}"
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for Hdfs {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
