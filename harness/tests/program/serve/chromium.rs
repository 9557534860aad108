//! Drives a browser with the Chrome DevTools Protocol over a pair of pipes.

use crate::tools::{browser, skip};
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Timeout of every wait. A browser starts slowly on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);

pub struct Browser {
    process: Child,
    commands: ChildStdin,
    responses: Receiver<Value>,
    session: Option<String>,
    number: u64,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser, or reports a skipped test and returns `None` if that is impossible.
    pub fn start() -> Option<Self> {
        let line = browser::command_line()?;
        let name = line[0];
        let profile = tempfile::tempdir().unwrap();
        // The browser reads commands from descriptor 3 and responds on descriptor 4.
        let mut process = Command::new("sh")
            .args([
                "-c",
                "exec \"$@\" 3<&0 4>&1 </dev/null >/dev/null 2>&1",
                "sh",
            ])
            .args(&line)
            .arg("--remote-debugging-pipe")
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let commands = process.stdin.take().unwrap();
        let mut stdout = BufReader::new(process.stdout.take().unwrap());
        let (sender, responses) = channel();
        std::thread::spawn(move || {
            loop {
                let mut message = Vec::new();
                match stdout.read_until(0, &mut message) {
                    Ok(1..) => {}
                    _ => break,
                }
                message.pop();
                if sender
                    .send(serde_json::from_slice(&message).unwrap_or_default())
                    .is_err()
                {
                    break;
                }
            }
        });
        let mut browser = Self {
            process,
            commands,
            responses,
            session: None,
            number: 0,
            _profile: profile,
        };
        let Some(target) = browser.call("Target.createTarget", json!({"url": "about:blank"}))
        else {
            skip(&format!("{name} can't be driven here"));
            return None;
        };
        let attach = json!({"targetId": target["targetId"], "flatten": true});
        let session = browser.call("Target.attachToTarget", attach).unwrap();
        browser.session = session["sessionId"].as_str().map(str::to_owned);
        Some(browser)
    }

    /// Sends a command and returns its result, or `None` if the browser has exited.
    fn call(&mut self, method: &str, params: Value) -> Option<Value> {
        self.number += 1;
        let mut command = json!({"id": self.number, "method": method, "params": params});
        if let Some(session) = &self.session {
            command["sessionId"] = json!(session);
        }
        let mut bytes = command.to_string().into_bytes();
        bytes.push(0);
        self.commands.write_all(&bytes).ok()?;
        let end = Instant::now() + TIMEOUT;
        loop {
            let response = self
                .responses
                .recv_timeout(end.saturating_duration_since(Instant::now()))
                .ok()?;
            if response["id"] == json!(self.number) {
                assert!(response.get("error").is_none(), "{method}: {response}");
                return Some(response["result"].clone());
            }
        }
    }

    pub fn open(&mut self, url: &str) {
        self.call("Page.navigate", json!({"url": url})).unwrap();
        self.until(&format!(
            "document.readyState === 'complete' && location.href === {}",
            json!(url)
        ));
    }

    /// Sets the viewport width in CSS pixels.
    pub fn size(&mut self, width: u32) {
        let metrics =
            json!({"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": true});
        self.call("Emulation.setDeviceMetricsOverride", metrics)
            .unwrap();
    }

    /// Evaluates an expression in the page.
    pub fn value(&mut self, expression: &str) -> Value {
        let evaluate = json!({"expression": expression, "returnByValue": true});
        let result = self.call("Runtime.evaluate", evaluate).unwrap();
        result["result"]["value"].clone()
    }

    /// Waits until an expression is true. During navigation, expressions have no value.
    pub fn until(&mut self, expression: &str) {
        let end = Instant::now() + TIMEOUT;
        while self.value(expression) != json!(true) {
            let at = self.value("location.href + ' ' + document.body.innerText");
            assert!(
                Instant::now() < end,
                "not in {TIMEOUT:?}: {expression}; at {at}"
            );
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Presses and releases a key.
    pub fn press(&mut self, key: &str) {
        let text = match key {
            "Enter" => "\r",
            key => key,
        };
        let code = if key == "Enter" { 13 } else { 0 };
        let down =
            json!({"type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code});
        self.call("Input.dispatchKeyEvent", down).unwrap();
        self.call(
            "Input.dispatchKeyEvent",
            json!({"type": "keyUp", "key": key}),
        )
        .unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The browser may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
