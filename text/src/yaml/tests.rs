use super::*;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(dead_code, reason = "the tests only check that the fields deserialize")]
struct Settings {
    nodes: usize,
    fast: bool,
    names: Vec<String>,
    values: BTreeMap<String, i64>,
    mode: Option<Mode>,
    inner: Option<Box<Settings>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    Slow,
    VeryFast,
}

fn refused(text: &str) -> String {
    parse::<Settings>(text, "s.yaml").unwrap_err().to_string()
}

#[test]
fn a_file_from_windows_has_the_same_content() {
    let clean = "nodes: 3 # comment\nscript: |\n  a\n  b\nquoted: \"c\n  d\"\n";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("\u{feff}{}", clean.replace('\n', "\r\n"))).unwrap();
    let from_windows = crate::input::read_config(file.path()).unwrap();
    let content = |text| parse::<serde_yaml::Value>(text, "s.yaml").unwrap();
    assert_eq!(content(&from_windows), content(clean));
}

#[test]
fn an_error_includes_the_position_the_field_and_the_expected_value() {
    for (text, expected) in [
        (
            "nodes: 3\nfast: Yes\n",
            "s.yaml:2:7: fast: string \"Yes\"; expected true or false",
        ),
        (
            "nodes: three\n",
            "s.yaml:1:8: nodes: string \"three\"; expected a whole number",
        ),
        (
            "nodes: -1\n",
            "s.yaml:1:8: nodes: integer `-1`; expected a whole number",
        ),
        (
            "nodes: [3]\n",
            "s.yaml:1:8: nodes: a list; expected a whole number",
        ),
        (
            "names: kill\n",
            "s.yaml:1:8: names: string \"kill\"; expected a list, such as [a, b]",
        ),
        (
            "inner:\n  nodes: 1\n  inner: {fast: 1}\n",
            "s.yaml:3:17: inner.inner.fast: integer `1`; expected true or false",
        ),
        (
            "inner: 5\n",
            "s.yaml:1:8: inner: integer `5`; expected a map, such as {a: 1}",
        ),
        (
            "Nodes: 3\n",
            "s.yaml:1:1: unknown field `Nodes`, expected one of `nodes`, `fast`, `names`, `values`, `mode`, `inner`; did you mean `nodes`?",
        ),
        (
            "mode: Very-fast\n",
            "s.yaml:1:7: mode: unknown variant `Very-fast`, expected `slow` or `very-fast`; did you mean `very-fast`?",
        ),
    ] {
        assert_eq!(refused(text), expected, "{text}");
    }
}

#[test]
fn common_typos_get_specific_messages() {
    for (text, expected) in [
        (
            "inner:\n\tnodes: 3\n",
            "s.yaml:2:1: found a tab; indent YAML with spaces",
        ),
        (
            "names: [@a]\n",
            "s.yaml:1:9: an unquoted string cannot start with @; put it in quotes",
        ),
        (
            "```yaml\nnodes: 3\n",
            "s.yaml:1:1: ``` is a Markdown code fence",
        ),
        (
            "nodes:3\n",
            "s.yaml:1:7: `nodes:` needs a space before its value",
        ),
        (
            "nodes:3\nfast: true\n",
            "s.yaml:1:7: `nodes:` needs a space before its value",
        ),
    ] {
        let error = refused(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn duplicate_keys_are_rejected_in_every_map() {
    for (text, expected) in [
        (
            "nodes: 3\nfast: true\nnodes: 4\n",
            "s.yaml:3:1: duplicate key `nodes`",
        ),
        (
            "values:\n  a: 1\n  b: 2\n  a: 1\n",
            "s.yaml:4:3: values: duplicate key `a`",
        ),
        (
            "inner: {values: {5: 1, 5: 2}}\n",
            "s.yaml:1:24: inner.values: duplicate key `5`",
        ),
        (
            "other: [{x: 1}, {x: 1, x: 1}]\n",
            "s.yaml:1:24: other[1]: duplicate key `x`",
        ),
    ] {
        assert_eq!(refused(text), expected, "{text}");
    }
    assert!(parse::<Settings>("values: &v {a: 1}\ninner: {values: *v}\n", "s").is_ok());
}

#[test]
fn the_position_of_a_value_is_found_by_its_path() {
    let text = "tests:\n  - {name: a, set: {x.y: 1}}\n  - name: b\n    set:\n      x.y: 2\n";
    for (path, expected) in [
        ("tests[0].name", "s:2:12: ?"),
        ("tests[1].set.x.y", "s:5:12: ?"),
        ("tests[1]", "s:3:5: ?"),
        ("tests[2].name", "s: ?"),
        ("test", "s: ?"),
    ] {
        let document = Document::new(text, "s").unwrap();
        assert_eq!(
            document.error_at(&[path], "?").to_string(),
            expected,
            "{path}"
        );
    }
}

#[test]
fn an_error_in_a_merged_value_points_to_its_source() {
    let text = "defaults: {fast: maybe, nodes: 3}\ntests:\n  - {nodes: many}\n  - {nodse: 1}\n";
    let document = Document::new(text, "s").unwrap();
    let merged = |yaml: &str| {
        let value = serde_yaml::from_str(yaml).unwrap();
        let parts = ["tests[0]", "tests[1]", "defaults"].map(str::to_owned);
        let error = document
            .read_merged::<Settings>(&value, &parts)
            .unwrap_err();
        error.in_section("test a").to_string()
    };
    assert_eq!(
        merged("{nodes: many, fast: true}"),
        "s:3:13: test a: nodes: string \"many\"; expected a whole number"
    );
    assert_eq!(
        merged("{nodes: 1, fast: maybe}"),
        "s:1:18: test a: fast: string \"maybe\"; expected true or false"
    );
    assert!(merged("{nodse: 1}").starts_with("s:4:13: test a: unknown field `nodse`"));
}

#[test]
fn unicode_spaces_are_identified_in_the_error() {
    for (text, expected) in [
        (
            "# a\nnodes:\u{a0} 3\n# b\nfast: true\n",
            "s.yaml:2:7: a no-break space (U+00A0) after `nodes:`",
        ),
        (
            "fast: true\nnodes:\u{3000}3\n\nmode: slow\n",
            "s.yaml:2:7: an unusual space (U+3000) after `nodes:`",
        ),
        (
            "inner:\n\u{a0}\u{a0}nodes: 3\n",
            "s.yaml:2:1: a no-break space (U+00A0) at the start of the line",
        ),
        (
            "names:\n  -\u{a0}a\n",
            "s.yaml:2:4: a no-break space (U+00A0) after `-`",
        ),
        (
            "names: [a\u{a0}b, 'c:\u{a0}']\nnodes: x\n",
            "s.yaml:2:8: nodes:",
        ),
    ] {
        assert!(refused(text).starts_with(expected), "{}", refused(text));
    }
}

#[test]
fn errors_are_explained_for_every_form_of_value() {
    for (text, expected) in [
        (
            "names: ~",
            "1:8: names: nothing; expected a list, such as [a, b]",
        ),
        (
            "names:\nvalues:\nnodes:\n",
            "3:7: nodes: nothing; expected a whole number",
        ),
        (
            "names: [1, 1.10, {}]",
            "1:18: names[2]: a map; expected a string",
        ),
        (
            "nodes: '3'",
            "1:8: nodes: string \"3\"; expected a whole number",
        ),
        (
            "mode: [slow]",
            "1:7: mode: a list; expected one of `slow`, `very-fast`",
        ),
        (
            "names: &a [x]\nnodes: *a",
            "1:8: nodes: a list; expected a whole number",
        ),
        (
            "nodes: 99999999999999999999",
            "1:8: nodes: integer `99999999999999999999` as i128; expected a whole number",
        ),
    ] {
        assert_eq!(refused(text), format!("s.yaml:{expected}"), "{text}");
    }
}

#[test]
fn a_value_that_reads_like_an_error_is_not_an_unknown_field() {
    let is_unknown = |text| has_unknown_field::<Settings>(&serde_yaml::from_str(text).unwrap());
    assert!(is_unknown("nodse: 1") && is_unknown("inner: {nodse: 1}"));
    assert!(!is_unknown("nodes: 1") && !is_unknown("nodes: unknown field `x`"));
}

#[test]
fn a_former_name_is_located_but_not_recommended() {
    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Limits {
        #[serde(rename = "timeout", alias = "patience")]
        _timeout: u64,
    }
    let renamed = Renamed::new(&[("timeout", "patience")]);
    let document = |text| Document::new(text, "s").unwrap().with_renamed(renamed);
    let error = document("patience: 1").error_at(&["timeout"], "?");
    assert_eq!(error.to_string(), "s:1:11: ?");
    assert_eq!(
        document("patiense: 1")
            .read::<Limits>()
            .unwrap_err()
            .to_string(),
        "s:1:1: unknown field `patiense`, expected `timeout`; did you mean `timeout`?"
    );
}
