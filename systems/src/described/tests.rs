use super::*;
use crate::registry::by_name;

fn refusal(text: &str) -> String {
    Description::parse(text, "my.yaml").unwrap_err().to_string()
}

const HEAD: &str = "system: a\nport: 80\nserver: {start: [a]}\n";

#[test]
fn what_is_wrong_in_a_description_is_said_with_its_place_and_what_is_allowed() {
    let wrong = [
        (
            "operations: {reed: {get: /}}",
            "my.yaml:4:20: operations.reed: no such operation; did you mean `read`?",
        ),
        (
            "operations: {read: {get: '/{kei}'}}",
            "`{kei}` is not defined here; did you mean `key`?",
        ),
        (
            "operations: {read: {value: json}}",
            "no request is given; use one of get, post",
        ),
        (
            "operations: {read: {get: /, put: /}}",
            "more than one request",
        ),
        (
            "operations: {read: {get: /, ok: {code: 200}}}",
            "`code` is not a response selector",
        ),
        (
            "settings: {x: {default: 5, to: 4, help: h}}",
            "settings.x.default: \"5\" is not allowed; allowed: 0 to 4",
        ),
        (
            "",
            "operations: define a request for each operation, or a client program",
        ),
    ];
    for (rest, expected) in wrong {
        let error = refusal(&format!("{HEAD}{rest}"));
        assert!(error.contains(expected), "{rest}: {error}");
    }
    let first = "system: a\nport: 80\nserver: {addresses: own, start: [a, '{first.addr}:80']}\n";
    let error = refusal(first);
    assert!(
        error.contains("reach the first one at `{first:PORT}`"),
        "{error}"
    );
    let place = refusal("system: a\nport: 80\nserver: {start: [a, '{text}']}\n");
    assert!(place.contains("`{text}` is not defined here"), "{place}");
    let error = refusal("system: a\nport: 80\nserver: {start: []}\n");
    assert!(error.starts_with("my.yaml:3:"), "{error}");
}

#[test]
fn a_program_that_is_missing_is_named_with_the_package_that_brings_it() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("my.yaml");
    let text = "package: nostore-server\noperations: {read: {get: /}}\n";
    let text = format!("{HEAD}{text}").replace("start: [a]", "start: [no-such-program]");
    std::fs::write(&path, text).unwrap();
    let Err(error) = by_name(&path.display().to_string(), Options::default()) else {
        panic!("it was accepted");
    };
    assert_eq!(
        error.to_string(),
        "a: its program `no-such-program` is not installed; on Debian: apt-get install nostore-server"
    );
}

#[test]
fn a_source_file_that_is_missing_is_named_with_the_folder_where_it_should_be() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("my.yaml");
    let text = format!("{HEAD}operations: {{read: {{get: /}}}}\n");
    std::fs::write(&path, text.replace("start: [a]", "start: [sh, stroe.sh]")).unwrap();
    let made = by_name(&path.display().to_string(), Options::default());
    let error = made.err().expect("it is refused").to_string();
    assert!(
        error.starts_with("a: there is no file stroe.sh in "),
        "{error}"
    );
    std::fs::write(folder.path().join("stroe.sh"), "").unwrap();
    by_name(&path.display().to_string(), Options::default()).unwrap();
}

#[test]
fn a_store_is_installed_only_with_all_that_it_runs() {
    let installed = |server: &str| {
        let text = format!("{HEAD}operations: {{read: {{get: /}}}}").replace("start: [a]", server);
        programs::installed(&Description::parse(&text, "my.yaml").unwrap())
    };
    installed("start: [sh]").unwrap();
    for (server, missing) in [
        (
            "start: [sh, -cp, '/etc:/nowhere/a.jar']",
            "`/nowhere/a.jar`",
        ),
        (
            "start: [sh], helpers: {b: [no-such-helper]}",
            "`no-such-helper`",
        ),
    ] {
        let error = installed(server).unwrap_err().to_string();
        assert!(error.contains(missing), "{error}");
    }
}
