//! Tests the report in a real browser: its content security policy allows its script, and the script works.

use crate::specimen;
use crate::tools;
use results::{measure, plots, report};
use std::io::Read;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// A browser usually needs a second or two, but much longer on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn the_cursor_of_the_page_shows_the_first_fault_when_the_page_opens() {
    let Some(dom) = dump_dom(&page()) else {
        return;
    };
    assert!(!readout(&dom).contains(" hidden"), "the script did not run");
    let text = readout_text(&dom);
    assert!(text.starts_with("at 10."), "{text}");
    assert!(text.ends_with("fault 1 kill n1"), "{text}");
    assert_eq!(
        dom.matches("class=\"s-ink cursor\"").count(),
        6,
        "one in each plot"
    );
}

#[test]
fn keys_go_from_fault_to_fault_and_the_pointer_goes_anywhere() {
    let dom_after = |script: &str| {
        let script = format!(
            "<script>const m=document.getElementById('moment');\
             const key=(k)=>m.dispatchEvent(new KeyboardEvent('keydown',{{key:k}}));{script}</script></body>"
        );
        // Disable the page's content security policy, which would block this script.
        let page = page()
            .replace("http-equiv", "data-was")
            .replace("</body>", &script);
        dump_dom(&page)
    };
    let Some(dom) = dom_after("key('PageDown');key('PageDown');key('ArrowRight');") else {
        return;
    };
    assert!(
        readout_text(&dom).ends_with("fault 3 partition n2"),
        "{}",
        readout_text(&dom)
    );
    let at_the_end = "const s=document.querySelector('figure.shared svg');const b=s.getBoundingClientRect();\
        s.dispatchEvent(new PointerEvent('pointermove',{clientX:b.left+b.width*0.975}));";
    let dom = dom_after(at_the_end).expect("a browser, as before");
    assert!(
        readout_text(&dom).starts_with("at 61."),
        "{}",
        readout_text(&dom)
    );
    assert!(
        readout_text(&dom).ends_with("fault none"),
        "{}",
        readout_text(&dom)
    );
}

fn page() -> String {
    let recorded = specimen::recorded();
    let results = measure(&recorded);
    let plots = plots::draw(&recorded, &results);
    report::render(&results, &plots, "seed: 7\n")
}

fn readout(dom: &str) -> &str {
    let at = dom.find("id=\"moment\"").expect("the readout");
    &dom[at..][..dom[at..].find("</div>").expect("its end")]
}

/// Returns the text of the cursor's readout.
fn readout_text(dom: &str) -> &str {
    let (_, text) = readout(dom)
        .rsplit_once("aria-valuetext=\"")
        .expect("its text");
    text.split('"').next().unwrap_or_default()
}

/// Returns the DOM after the page's scripts have run, or `None` if no browser is available.
fn dump_dom(page: &str) -> Option<String> {
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("report.html");
    std::fs::write(&file, page).unwrap();
    let line = tools::browser::command_line()?;
    let browser = line[0];
    let mut child = Command::new(browser)
        .args(&line[1..])
        .arg("--dump-dom")
        .arg(format!(
            "--user-data-dir={}",
            home.path().join("profile").display()
        ))
        .arg(format!("file://{}", file.display()))
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let reader = std::thread::spawn(move || {
        let mut text = String::new();
        stdout.read_to_string(&mut text).map(|_| text)
    });
    let started_at = Instant::now();
    while !reader.is_finished() && started_at.elapsed() < TIMEOUT {
        std::thread::sleep(Duration::from_millis(20));
    }
    if !reader.is_finished() {
        child.kill().unwrap();
        child.wait().unwrap();
        panic!("{browser} did not show the page within {TIMEOUT:?}");
    }
    let status = child.wait().unwrap();
    let text = reader.join().unwrap().unwrap();
    if text.is_empty() {
        tools::skip(&format!("{browser} shows no page here: {status}"));
        return None;
    }
    Some(text)
}
