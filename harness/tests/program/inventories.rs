//! Tests which machines an inventory selects. Only plans are made, so no machine is contacted.

use crate::sandbox::Sandbox;
use crate::tools::has;

/// Returns the machines of a plan for two nodes, or its error.
fn machines(inventory: &[u8]) -> Result<Vec<String>, String> {
    let sandbox = Sandbox::new();
    std::fs::write(sandbox.dir.path().join("hosts"), inventory).unwrap();
    let arguments = "test --env ssh --inventory hosts --nodes 2 --nemesis none --plan";
    let (code, stdout, stderr) = sandbox.run(&Vec::from_iter(arguments.split(' ')));
    let lines = stdout
        .lines()
        .filter_map(|line| line.strip_prefix("n1 is ").or(line.strip_prefix("n2 is ")));
    if code == 0 {
        Ok(lines.map(str::to_owned).collect())
    } else {
        Err(stderr)
    }
}

#[test]
fn an_ssh_configuration_is_read_as_ssh_reads_it() {
    if !has(&["ssh"]) {
        return;
    }
    let usual = ["a (u@a.invalid:22)", "b (u@b.invalid:22)"];
    let through_gate = usual.map(|machine| format!("{machine} through gate"));
    let through_command = usual.map(|machine| format!("{machine} through `ssh -W %h:%p gate`"));
    let usual = usual.map(str::to_owned);
    for (hosts, expected) in [
        (
            "Host a first\n HostName a.invalid\nHost b\nHost wiki",
            &usual,
        ),
        ("Host a b wiki # the rack", &usual),
        (
            "Include /no/such/*\n\nHOST=a\n HostName a.invalid # rack 2\nhost \"b\"\nHost wiki",
            &usual,
        ),
        (
            "Compression yes\nHost a\nHost first\n HostName a.invalid\nMatch host wiki\n Port 1\nHost b",
            &usual,
        ),
        (
            "Host gate\n Port 2222\nHost a b\n ProxyJump gate",
            &through_gate,
        ),
        (
            "Host gate\nHost a b\n ProxyCommand ssh -W %h:%p gate",
            &through_command,
        ),
    ] {
        let text = format!("{hosts}\nHost *\n HostName %h.invalid\n User u\n");
        assert_eq!(machines(text.as_bytes()).unwrap(), expected, "{text}");
        let from_windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(
            machines(from_windows.as_bytes()).unwrap(),
            expected,
            "{text}"
        );
    }
    for (text, expected) in [
        ("Host a b\n ProxyJump a\n", "loop"),
        ("Host a\n Prot 22\n", "hosts: line 2"),
        ("Host *\n", "no `Host` line"),
    ] {
        let error = machines(text.as_bytes()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_plain_list_has_a_host_in_each_line() {
    let list = "# Mine\r\nu@a.invalid:22\r\n\r\n  v@[2001:db8::1]:2222 # rack 2\r\n";
    assert_eq!(
        machines(list.as_bytes()).unwrap(),
        ["u@a.invalid:22", "v@2001:db8::1:2222"]
    );
    assert!(
        machines(b"a.invalid\na.invalid\n")
            .unwrap_err()
            .contains("listed twice")
    );
}

#[test]
fn another_format_is_refused_with_those_that_work() {
    let error = machines(b"[etcd]\ndb1 ansible_host=192.0.2.1\n").unwrap_err();
    assert!(error.contains("hosts: [192.0.2.11]"), "{error}");
}
