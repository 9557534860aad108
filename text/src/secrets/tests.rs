use super::*;

/// Returns a set in which this value is that of the setting `password`.
fn with_password(value: &str) -> Secrets {
    let mut secrets = Secrets::new();
    secrets.add(Secret::new("P", value), Some("password"));
    secrets
}

fn replaced(secrets: &Secrets, text: &str, scope: Scope) -> String {
    String::from_utf8(secrets.replace(text.as_bytes(), scope).into_owned()).unwrap()
}

#[test]
fn a_secret_is_found_in_each_encoding() {
    let secrets = with_password("made up<'\"/&9é");
    for encoded in [
        "made up<'\"/&9é",
        r#"made up<'\"/&9é"#,
        r#"made up<'\\\"/&9é"#,
        r#"made up<'\"/&9\u00e9"#,
        "made up&lt;'&quot;/&amp;9é",
        "made up&lt;&apos;&quot;/&amp;9é",
        "made up&lt;''&quot;/&amp;9é",
        r#"made up<'"'"'"/&9é"#,
        "made%20up%3C%27%22%2F%269%C3%A9",
        "made+up%3C%27%22%2F%269%C3%A9",
        "bWFkZSB1cDwnIi8mOcOp",
    ] {
        assert_eq!(
            replaced(&secrets, &format!("({encoded})"), Scope::Document),
            "($P)",
            "{encoded}"
        );
    }
}

#[test]
fn a_password_is_found_in_basic_authentication_with_any_user() {
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    for user in ["a", "ab", "abc"] {
        let header = BASE64_STANDARD.encode(format!("{user}:made-up-0451"));
        let left = replaced(&with_password("made-up-0451"), &header, Scope::Server);
        assert!(left.contains("$P") && left.len() <= 13, "{left}");
    }
}

#[test]
fn the_pieces_of_an_abbreviated_secret_are_found() {
    let secret = "made-up-0451-with-a-long-tail-0452";
    let short = crate::shown::abbreviate(secret, 24);
    assert_eq!(
        replaced(&with_password(secret), &short, Scope::Document),
        "$P[... 16 more characters ...]$P"
    );
    assert_eq!(
        replaced(
            &with_password(secret),
            "q://me:made... remade...",
            Scope::Document
        ),
        "q://me:$P... remade..."
    );
}

#[test]
fn a_short_or_ordinary_value_leaves_records_intact() {
    let record = r#"{"f":"append","password":1,"value":[1,"1"],"time":123456,"node":"n1","path":"/a/1/append"}
        "time": 123456, "check": "linearizable""#;
    for value in ["1", "n1", "append", "123456", "linearizable"] {
        assert_eq!(
            replaced(&with_password(value), record, Scope::Document),
            record,
            "{value}"
        );
    }
}

#[test]
fn a_short_value_is_found_after_its_label() {
    let mut secrets = with_password("1");
    secrets.add_labels("password", ["requirepass".to_owned()]);
    assert_eq!(
        replaced(
            &secrets,
            r#"password=1 password: '1' "password": "1" password=12 id=1"#,
            Scope::Document
        ),
        r#"password=$P password: '$P' "password": "$P" password=12 id=1"#
    );
    let mut log = *b"node 1: requirepass 1";
    assert!(secrets.mask(&mut log, Scope::Server));
    assert_eq!(&log, b"node 1: requirepass *");
}

#[test]
fn a_value_that_is_also_a_name_is_only_replaced_where_it_is_the_secret() {
    let mut secrets = with_password("postgres16");
    secrets.keep_public("/usr/lib/postgres16/bin");
    let text = "/usr/lib/postgres16/bin password=postgres16 pg://me:postgres16@db";
    assert_eq!(
        replaced(&secrets, text, Scope::Server),
        "/usr/lib/postgres16/bin password=$P pg://me:$P@db"
    );
}

#[test]
fn only_the_password_of_a_url_is_replaced() {
    let none = Secrets::new();
    assert_eq!(
        replaced(&none, "q://u:p@ss@a:1,q://:x@b/c", Scope::Code),
        "q://u:***@a:1,q://:***@b/c"
    );
    let harmless =
        "http://a:80/b@c http://u@a:1 http://a:80?u=b@c q://u:{set.p}@a q://u:$P@a q://u:***@a";
    assert_eq!(replaced(&none, harmless, Scope::Code), harmless);
}

#[test]
fn secrets_are_recognized_by_their_names() {
    for name in [
        "password",
        "PGPASSWORD",
        "db.pass",
        "--requirepass",
        "authToken",
        "AWS_SECRET_ACCESS_KEY",
        "api-key",
    ] {
        assert!(is_secret_name(name), "{name}");
    }
    for name in [
        "filter.keys",
        "key",
        "num_tokens",
        "password-file",
        "token.ttl",
        "bypass",
        "PWD",
        "initial-cluster-token",
    ] {
        assert!(!is_secret_name(name), "{name}");
    }
    assert!(
        is_secret_variable("STORE_REGION", "made-up") && is_secret_variable("STORE_TOKEN", "sh")
    );
    for (name, value) in [
        ("ETCD_BIN", "etcd-3.5"),
        ("KAFKA_HOME", "/no/such"),
        ("STORE", "sh"),
        ("STORE", "/"),
    ] {
        assert!(!is_secret_variable(name, value), "{name}");
    }
}

#[test]
fn each_value_has_its_own_reference_and_a_missing_one_names_its_variable() {
    let [first, second, again] =
        ["made-up-1", "made-up-2", "made-up-1"].map(|value| conceal("a.b", "a.b", value));
    assert_eq!(
        [&*first, &*second],
        ["$SHAKEDOWN_SECRET_A_B", "$SHAKEDOWN_SECRET_A_B_2"]
    );
    assert_eq!(again, first);
    assert_eq!(
        reveal(None, &format!("$HOME:{second}@")).unwrap(),
        "$HOME:made-up-2@"
    );
    let missing = reveal(None, "$SHAKEDOWN_SECRET_NONE").unwrap_err();
    assert_eq!(missing.variable, "SHAKEDOWN_SECRET_NONE");
}
