//! A store of registers and lists on one server, with a race between its threads. No window contains a system call.
//!
//! usage: threads ADDRESS DATA MISTAKE
//!
//! | mistake | another thread may run between |
//! |---|---|
//! | `index-apart` | applying an entry, and advancing the index that a checkpoint stores |
//! | `compare-apart` | the comparison of a `cas`, and its write |
//! | `logged-late` | taking the entries of all threads for the log, and writing them |
//! | `cache-filled-late` | reading a value, and caching it |
//! | `replaced-in-two-steps` | removing a value, and inserting the new one |

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Mutex, MutexGuard};
use std::{env, thread, time::Duration};

#[derive(Default)]
struct State {
    values: BTreeMap<String, String>,
    cache: BTreeMap<String, String>,
    index: usize,
    /// The entries that are applied, but not in the log yet. No response leaves before they are.
    unwritten: String,
}

struct Store {
    mistake: String,
    log: Mutex<File>,
    state: Mutex<State>,
}

/// Polls, because an unlock that wakes a waiting thread is a system call, and would hand that thread the window.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    loop {
        match mutex.try_lock() {
            Ok(guard) => return guard,
            Err(_) => thread::sleep(Duration::from_millis(1)),
        }
    }
}

impl State {
    fn get(&self, key: &str) -> String {
        self.values.get(key).cloned().unwrap_or_default()
    }

    fn apply(&mut self, operation: &str, key: &str, value: &str) {
        let old = if operation == "append" {
            self.get(key)
        } else {
            String::new()
        };
        self.values.insert(
            key.into(),
            format!("{old},{value}").trim_start_matches(',').into(),
        );
        self.cache.remove(key);
        self.unwritten += &format!("{operation} {key} {value}\n");
    }
}

impl Store {
    fn read(&self, key: &str) -> String {
        let state = lock(&self.state);
        let (cached, value) = (state.cache.get(key).cloned(), state.get(key));
        drop(state);
        if cached.is_none() && self.mistake == "cache-filled-late" {
            self.fill_cache(key, value.clone());
        }
        cached.unwrap_or(value)
    }

    fn fill_cache(&self, key: &str, value: String) {
        lock(&self.state).cache.insert(key.into(), value);
    }

    /// Returns false if the key does not have the expected value.
    fn change(&self, operation: &str, key: &str, value: &str, expected: Option<&str>) -> bool {
        let mut state = lock(&self.state);
        let old = state.get(key);
        match (&*self.mistake, operation) {
            _ if expected.is_some_and(|expected| expected != old) => return false,
            ("compare-apart", "cas") => {}
            ("replaced-in-two-steps", "write") => drop(state.values.remove(key)),
            (mistake, _) => {
                state.apply(operation, key, value);
                state.index += usize::from(mistake != "index-apart");
                drop(state);
                if mistake == "index-apart" {
                    self.advance_index();
                }
                return true;
            }
        }
        drop(state);
        self.overwrite(key, value);
        true
    }

    fn overwrite(&self, key: &str, value: &str) {
        let mut state = lock(&self.state);
        state.apply("write", key, value);
        state.index += 1;
    }

    fn advance_index(&self) {
        lock(&self.state).index += 1;
    }

    fn flush(&self) {
        let log = Some(lock(&self.log));
        let entries = std::mem::take(&mut lock(&self.state).unwritten);
        if !entries.is_empty() {
            self.write_log(log.filter(|_| self.mistake != "logged-late"), &entries);
        }
    }

    fn write_log(&self, log: Option<MutexGuard<File>>, entries: &str) {
        let mut log = log.unwrap_or_else(|| lock(&self.log));
        if log.write_all(entries.as_bytes()).is_err() {
            std::process::exit(1);
        }
    }

    fn checkpoint(&self, data: &str) -> io::Result<()> {
        let state = lock(&self.state);
        let values = state
            .values
            .iter()
            .map(|(key, value)| format!("write {key} {value}\n"));
        let text = format!("{}\n{}", state.index, String::from_iter(values));
        drop(state);
        self.flush();
        fs::write(format!("{data}/checkpoint.tmp"), text)?;
        fs::rename(
            format!("{data}/checkpoint.tmp"),
            format!("{data}/checkpoint"),
        )
    }

    fn serve(&self, mut connection: TcpStream) -> io::Result<()> {
        for line in BufReader::new(connection.try_clone()?).lines() {
            let line = line?;
            let Some(path) = line
                .strip_prefix("GET /")
                .and_then(|rest| rest.split(' ').next())
            else {
                continue;
            };
            let (is_done, value) = match Vec::from_iter(path.split('/'))[..] {
                ["read", key] => (true, Some(self.read(key)).filter(|value| !value.is_empty())),
                ["list", key] => (true, Some(format!("[{}]", self.read(key)))),
                [operation, key, value] => (self.change(operation, key, value, None), None),
                [operation, key, from, to] => (self.change(operation, key, to, Some(from)), None),
                _ => (true, None),
            };
            self.flush();
            let (status, body) = (
                if is_done { 200 } else { 409 },
                format!("{{\"value\":{}}}", value.as_deref().unwrap_or("null")),
            );
            connection.write_all(
                format!(
                    "HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                )
                .as_bytes(),
            )?;
        }
        Ok(())
    }
}

fn recover(data: &str) -> io::Result<(State, File)> {
    let read = |name: &str| fs::read_to_string(format!("{data}/{name}")).unwrap_or_default();
    let (checkpoint, mut log, mut state) = (read("checkpoint"), read("log"), State::default());
    log.truncate(log.rfind('\n').map_or(0, |end| end + 1));
    let index = checkpoint
        .lines()
        .next()
        .map_or(0, |index| index.parse().unwrap());
    for entry in checkpoint.lines().skip(1).chain(log.lines().skip(index)) {
        let words = Vec::from_iter(entry.split(' '));
        state.apply(words[0], words[1], words[2]);
    }
    (state.index, state.unwritten) = (log.lines().count(), String::new());
    let file = File::options()
        .append(true)
        .create(true)
        .open(format!("{data}/log"))?;
    file.set_len(log.len() as u64)?;
    Ok((state, file))
}

fn main() -> io::Result<()> {
    let [_, address, data, mistake] = Vec::from_iter(env::args()).try_into().unwrap();
    let (state, log) = recover(&data)?;
    let store = &*Box::leak(Box::new(Store {
        mistake,
        log: log.into(),
        state: state.into(),
    }));
    thread::spawn(move || {
        while store.checkpoint(&data).is_ok() {
            thread::sleep(Duration::from_millis(100));
        }
    });
    for connection in TcpListener::bind((address, 8080))?.incoming().flatten() {
        thread::spawn(move || store.serve(connection));
    }
    Ok(())
}
