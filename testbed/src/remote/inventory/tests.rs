use super::*;

fn read(text: &str, count: usize) -> Result<Vec<Machine>> {
    let home = Home {
        user: "me".into(),
        directory: "/home/me".into(),
    };
    read_machines(text, "hosts.yaml", &home, count)
}

fn refused(text: &str) -> String {
    read(text, usize::MAX).unwrap_err().to_string()
}

#[test]
fn the_settings_of_a_host_override_the_defaults() {
    let text = "
defaults: {user: debian, port: 2222}
hosts:
- {host: a.invalid, address: 10.0.0.1, keep-program: true}
- root@b.invalid:22
- c.invalid
- d.invalid";
    let machines = read(text, 3).unwrap();
    assert_eq!(
        Vec::from_iter(machines.iter().map(Machine::to_string)),
        [
            "debian@a.invalid:2222",
            "root@b.invalid:22",
            "debian@c.invalid:2222"
        ]
    );
    let [one, two] = [&machines[0].login, &machines[1].login];
    assert_eq!((one.node.as_str(), two.node.as_str()), ("n1", "n2"));
    assert!(one.sudo && !two.sudo);
    assert!(one.keep_program && !two.keep_program);
    assert_eq!(one.address, Some("10.0.0.1".parse().unwrap()));
}

#[test]
fn a_host_without_a_key_or_behind_a_jump_host_is_left_to_ssh() {
    for text in [
        "hosts: [a.invalid]",
        "hosts: [{host: a.invalid, key: /key, host_keys: ignore, jump: gate.invalid}]",
    ] {
        let machine = read(text, 1).unwrap().remove(0);
        assert!(matches!(machine.client, Client::OpenSsh(_)), "{text}");
    }
}

#[test]
fn invalid_entries_are_rejected_with_their_location() {
    assert_eq!(refused("hosts: []"), "hosts.yaml: hosts: the list is empty");
    for (text, expected) in [
        ("hosts: [{user: x}]", "hosts: n1: host: missing"),
        ("hosts: [{host: \"a';b\"}]", "neither a name nor an address"),
        ("hosts: [a, {host: a}]", "n2: a:22 is listed twice"),
        (
            "hosts: [{host: a, dir: /tmp}]",
            "n1: dir: /tmp is not a dedicated directory",
        ),
        ("hosts: [{host: a, dir: /a/../..}]", "n1: dir: /a/../.. is"),
        ("hosts: [{host: a, colour: red}]", "colour"),
        ("defaults: {host: a}\nhosts: [b]", "defaults: host"),
        ("hosts: ['-oProxyCommand=x']", "[user@]host[:port]"),
        (
            "hosts: [{host: a, jump: '-oProxyCommand=x'}]",
            "jump: expected",
        ),
    ] {
        let error = refused(text);
        assert!(error.contains(expected), "{error}");
    }
}
