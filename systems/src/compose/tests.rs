use super::*;
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;

/// A description that parses, and its notes.
#[derive(Debug)]
struct Translated {
    yaml: Value,
    notes: String,
    servers: String,
}

impl Translated {
    /// Returns a field of a node, counted from 0, or else of `server`.
    fn node_field(&self, index: usize, path: &[&str]) -> &Value {
        let [own, common] = [&self.yaml["nodes"][index], &self.yaml["server"]]
            .map(|top| path.iter().fold(top, |value, key| &value[key]));
        if own.is_null() { common } else { own }
    }

    fn variable(&self, index: usize, name: &str) -> &Value {
        self.node_field(index, &["environment", name])
    }

    fn start(&self, index: usize) -> String {
        value::strings(self.node_field(index, &["start"])).join(" ")
    }

    fn is_scalable(&self) -> bool {
        value::list(&self.yaml["nodes"]).last().unwrap()["repeat"] == true
    }

    #[track_caller]
    fn assert_notes(&self, parts: &[&str]) {
        for part in parts {
            assert!(self.notes.contains(part), "no {part:?} in:\n{}", self.notes);
        }
    }
}

/// Translates `compose.yaml`, with further files beside it.
fn attempt(compose: &str, files: &[(&str, &str)], server_names: &[&str]) -> Result<Translated> {
    let directory = TempDir::new().unwrap();
    for (name, text) in files.iter().chain([&("compose.yaml", compose)]) {
        let path = directory.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        let mode = if name.starts_with("private") {
            0o600
        } else {
            0o644
        };
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
    }
    let server_names = Vec::from_iter(server_names.iter().map(|name| name.to_string()));
    let draft = describe(
        &directory.path().join("compose.yaml"),
        &server_names,
        &directory.path().join("tests/db.yaml"),
    )?;
    Description::parse(&draft.text, "db.yaml").expect(&draft.text);
    Ok(Translated {
        yaml: yaml(&draft.text),
        notes: draft.notes.join("\n"),
        servers: draft.servers.join(" "),
    })
}

fn translate(compose: &str, files: &[(&str, &str)]) -> Translated {
    attempt(compose, files, &[]).unwrap()
}

fn yaml(text: &str) -> Value {
    serde_yaml::from_str(text).unwrap()
}

/// Returns three services, in whose `name` and `fields` the sign `#` stands for 1, 2 and 3.
fn three_services(name: &str, fields: &str) -> String {
    let service = |number: &str| format!("  {name}: {{{fields}}}\n").replace('#', number);
    ["1", "2", "3"].map(service).concat()
}

fn cluster(name: &str, fields: &str) -> String {
    format!("services:\n{}", three_services(name, fields))
}

#[test]
fn servers_that_differ_only_in_name_number_and_address_get_one_template() {
    let fields = r#"<<: *db, command: "db --name db-# --join=db-1:1,db-2:1,db-3:1 '{$$x}'", environment: [ID=#, 'AT=10.0.0.#5:1'],
        networks: {net: {ipv4_address: 10.0.0.#5}}, volumes: ['v#:/var/db', './db.conf:/etc/db.conf:ro']"#;
    let compose = format!(
        "x-db: &db {{image: 'r.example/db:${{DB_TAG:-6}}', ports: ['127.0.0.1:1:7000/tcp'], mem_limit: 1g}}\n{}  web: {{image: web}}\n  db-init: *db",
        cluster("db-#", fields)
    );
    let files = [(".env", "\u{feff}DB_TAG='7' # new\r\n"), ("db.conf", "a")];
    let db = translate(&compose, &files);
    let server = "
        start: [db, --name, '{node}', '--join={peers}', '{{$x}}']
        environment: {AT: '{addr}:1', ID: '{number}'}
        mounts: {/etc/db.conf: ../db.conf, /var/db: '{data}/var-db'}
        lists: {peers: {each: '{peer}:1', join: ','}}";
    assert_eq!(db.yaml["server"], yaml(server));
    assert_eq!(
        db.yaml["nodes"],
        yaml("[{aliases: [db-1]}, {aliases: [db-2]}, {aliases: [db-3], repeat: true}]")
    );
    assert!(db.yaml["image"] == "r.example/db:7" && db.yaml["port"] == 7000);
    db.assert_notes(&[
        "tools are left out: db-init",
        "left out: web",
        "mem_limit",
        "guesses",
    ]);
    let windows = format!("\u{feff}{}", compose.replace('\n', "\r\n"));
    assert_eq!(translate(&windows, &files).yaml, db.yaml);

    // Renaming the servers would leave a stale name in the file.
    let named = translate(&compose, &[("db.conf", "leader = db-2")]);
    assert!(!named.is_scalable() && named.start(1).contains("--name db-2"));
    assert_eq!(named.variable(1, "AT"), "{nodes.2.addr}:1");
}

#[test]
fn a_list_of_the_other_servers_is_recognized() {
    let db = translate(
        "services: {a1: {image: db, command: 'a2,a3'}, a2: {image: db, command: 'a1,a3'}, a3: {image: db, command: 'a1,a2'}}",
        &[],
    );
    assert_eq!(
        db.yaml["server"]["lists"]["peers"],
        yaml("{each: '{peer}', join: ',', of: others}")
    );
}

#[test]
fn commands_of_unequal_length_need_no_shell() {
    let follower = "{image: queue, command: '--cluster :6222 --routes=q://user:word@queue:6222'}";
    let db = translate(
        &format!(
            "services: {{queue: {{image: queue, command: '--cluster :6222 --http 8222'}}, queue-1: {follower}, queue-2: {follower}}}"
        ),
        &[],
    );
    assert_eq!(db.start(0), "--cluster :6222 --http 8222");
    assert_eq!(
        db.start(2),
        "--cluster :6222 --routes=q://user:{set.URL_PASSWORD}@queue:6222"
    );
    assert!(db.is_scalable() && db.yaml["nodes"][0]["aliases"][0] == "queue");
}

#[test]
fn merge_keys_chain() {
    let db = translate(
        "x-a: &a {A: a, B: a, C: a}\nx-b: &b {<<: *a, B: b}\nx-c: &c {B: c, D: c}\n\
         x-base: &base {image: db}\nx-node: &node {<<: *base, environment: {<<: [*b, *c], C: own}}\n\
         services: {db: {<<: *node}}",
        &[],
    );
    assert_eq!(db.yaml["image"], "db");
    assert_eq!(
        db.yaml["server"]["environment"],
        yaml("{A: a, B: b, C: own, D: c}")
    );
}

#[test]
fn an_advertised_host_port_becomes_the_address_of_the_node() {
    let fields = "image: broker, ports: ['#9092:9092'], environment: {VOTERS: '1@b-1:9093,2@b-2:9093,3@b-3:9093',
        ADVERTISED: 'IN://b-#:1,OUT://localhost:#9092', ADMIN: 'localhost:9092', B_LOG_DIRS: /tmp/logs}";
    let db = translate(&cluster("b-#", fields), &[]);
    assert_eq!(
        db.variable(2, "ADVERTISED"),
        "IN://{node}:1,OUT://{addr}:9092"
    );
    assert_eq!(db.variable(2, "ADMIN"), "localhost:9092");
    assert_eq!(
        db.yaml["server"]["lists"]["peers"]["each"],
        "{peer.number}@{peer}:9093"
    );
    db.assert_notes(&["localhost:39092", "B_LOG_DIRS is /tmp/logs"]);
}

#[test]
fn values_that_fit_no_pattern_stay_with_their_server() {
    let db = translate(
        "services:
          a: {image: db, environment: {ID: 0, ZONE: east, ONLY: x, PEERS: 'a,b,c'}, entrypoint: ''}
          b: {image: db, environment: {ID: 1, ZONE: west, PEERS: 'a,b,c'}}
          c: {image: db, environment: {ID: 2, ZONE: north, PEERS: 'a,b,c'}, hostname: third}",
        &[],
    );
    let nodes = "
        - {aliases: [a], entrypoint: [], environment: {ID: '0', ZONE: east, ONLY: x}}
        - {aliases: [b], environment: {ID: '1', ZONE: west}}
        - {hostname: third, aliases: [c], environment: {ID: '2', ZONE: north}}";
    assert_eq!(db.yaml["nodes"], yaml(nodes));
    assert_eq!(db.yaml["server"], yaml("{environment: {PEERS: 'a,b,c'}}"));
    assert_eq!(db.yaml["defaults"]["nodes"], 3);
}

#[test]
fn names_stay_wherever_they_may_not_mean_a_host() {
    for text in [
        "http://db{1...3}/data",
        "certs/db#/key",
        "db#.key",
        "--leader db1",
        "db1.net,db2.net,db3.net",
    ] {
        let fields = format!(
            "image: store, environment: {{NAME: db#, PEERS: 'db1,db2,db3', TEXT: '{text}'}}"
        );
        let db = translate(&cluster("db#", &fields), &[]);
        assert_eq!(
            db.variable(1, "TEXT"),
            &hosts::escaped(&text.replace('#', "2"))
        );
        assert!(
            db.variable(1, "NAME") == "db2" && !db.is_scalable(),
            "{text}"
        );
        assert_eq!(db.yaml["nodes"][1]["aliases"][0], "db2");
    }
    let replica = "{image: db, environment: {MODE: replica, PRIMARY: master}}";
    let db = translate(
        &format!(
            "services: {{master: {{image: db, environment: {{MODE: master}}}}, r1: {replica}, r2: {replica}}}"
        ),
        &[],
    );
    assert!(db.variable(0, "MODE") == "master" && db.variable(2, "PRIMARY") == "master");
    assert!(db.variable(0, "PRIMARY").is_null());
}

#[test]
fn every_name_that_docker_resolves_becomes_an_alias() {
    let db = translate(
        "services:
          one: {image: db, container_name: c, hostname: h, domainname: d, networks: {net: {aliases: [al]}}}
          two: {image: db, links: ['one:linked'], command: 'one.net:1 app-one-1 one.conf'}",
        &[],
    );
    assert_eq!(
        db.yaml["nodes"][0],
        yaml("{hostname: h, aliases: [one, h.d, c, al, app-one-1, linked, one.net]}")
    );
}

#[test]
fn env_files_are_interpolated_and_unset_variables_are_empty() {
    let env = "# comment\nDB_A=a # comment\nexport DB_B=\"${DB_A}\\t\\\"\\$x\" # c\nDB_C='$DB_A\\t\\''\nDB_D=\"two\nlines\"\nDB_E=a#b\nDB_V\nDB_GONE=x\n";
    let db = translate(
        "services: {db: {image: '${DB_IMAGE}', command: 'db ${DB_EXTRA} ${DB_NONE:-${DB_V:+x}} ${DB_EMPTY-y} $$z', environment: [DB_GONE],
           env_file: [a.env, {path: raw.env, format: raw}, {path: none.env, required: false}]}}",
        &[(".env", "DB_V=3\nDB_EMPTY=\nDB_IMAGE=store:${DB_V}"), ("a.env", env), ("raw.env", "DB_R=\"$DB_A\"")],
    );
    assert!(
        db.yaml["image"] == "store:3" && db.start(0) == "db x $z",
        "{db:?}"
    );
    let expected = r#"{DB_A: a, DB_B: "a\t\"$x", DB_C: '$DB_A\t''', DB_D: "two\nlines", DB_E: 'a#b', DB_V: '3', DB_R: '"$DB_A"'}"#;
    assert_eq!(db.yaml["server"]["environment"], yaml(expected));
    db.assert_notes(&["Compose: DB_EXTRA\n"]);
}

#[test]
fn variables_and_secrets_become_settings() {
    let compose = r#"
services:
  db:
    image: 'db:${DB_TAG}'
    entrypoint: [sh, -c, 'exec db --requirepass "made-up 1" --user me']
    command: db --port ${DB_PORT} --region=${DB_REGION} --password made-up-2 --x=${DB_TOKEN:-made-up-3}
    environment: {DB_PASSWORD: made-up-4, ALLOW_EMPTY_PASSWORD: 'yes', DB_INHERITED: , UP: 'q://me:made-up-5@up/'}
    env_file: [private.env, public.env]
    healthcheck: {test: db -a made-up-4 ping}
    configs: [conf]
    secrets: [inline, variable]
configs: {conf: {content: "size 1\nmasterauth made-up-6\nzone ${DB_REGION}\n"}}
secrets: {inline: {content: made-up-7}, variable: {environment: DB_KEY}}"#;
    let variables =
        "DB_TAG=7\nDB_PORT=7000\nDB_REGION=made-up-8\nDB_INHERITED=made-up-9\nDB_KEY=made-up-10";
    let files = [
        (".env", variables),
        ("private.env", "A=made-up-11"),
        ("public.env", "B=b\nB_SECRET=made-up-12"),
    ];
    let db = translate(compose, &files);
    let text = serde_yaml::to_string(&db.yaml).unwrap() + &db.notes;
    assert!(
        !text.contains("made-up") && !text.contains(secrets::is_marker),
        "{text}"
    );
    assert!(db.yaml["image"] == "db:7" && db.yaml["port"] == 7000);
    assert_eq!(
        db.start(0),
        "db --port 7000 --region={set.DB_REGION} --password {set.PASSWORD} --x={set.DB_TOKEN}"
    );
    assert_eq!(
        db.yaml["server"]["entrypoint"][2],
        r#"exec db --requirepass "{set.REQUIREPASS}" --user me"#
    );
    assert!(db.variable(0, "B") == "b" && db.variable(0, "ALLOW_EMPTY_PASSWORD") == "yes");
    assert_eq!(db.yaml["settings"]["DB_REGION"]["variable"], "DB_REGION");
    db.assert_notes(&[
        "export them before a run: A, B_SECRET, DB_INHERITED,",
        "db -a ${DB_PASSWORD} ping",
    ]);
}

#[test]
fn profiles_and_replicas_decide_which_containers_there_are() {
    let compose = cluster("db#", "image: db")
        + "  debug: {image: db, profiles: [tools]}\n  off: {image: db, scale: 0}";
    let db = translate(&compose, &[]);
    assert_eq!(db.servers, "db1 db2 db3");
    db.assert_notes(&["left out: debug, off"]);
    assert_eq!(
        translate(&compose, &[(".env", "COMPOSE_PROFILES=a,tools")]).servers,
        "db1 db2 db3 debug"
    );
    assert_eq!(attempt(&compose, &[], &["debug"]).unwrap().servers, "debug");
    let scaled = translate(
        "services: {db: {image: db, deploy: {replicas: 2}}, web: {image: web}}",
        &[],
    );
    assert_eq!(
        scaled.yaml["nodes"],
        yaml("[{aliases: [db]}, {aliases: [db], repeat: true}]")
    );
}

#[test]
fn include_and_extends_keep_their_own_paths_and_variables() {
    let db = translate(
        "include: [more/compose.yaml]\nservices: {db1: {extends: {file: base/b.yaml, service: node}, environment: [B=own]}}",
        &[
            (
                "base/b.yaml",
                "services: {root: {image: db, environment: {A: a, B: b}}, node: {extends: root, volumes: ['./c:/etc/c']}}",
            ),
            ("base/c", ""),
            (
                "more/compose.yaml",
                "services: {db2: {image: db, command: $DB_ARG, volumes: ['./c:/etc/c']}}",
            ),
            ("more/.env", "DB_ARG=--two"),
            ("more/c", ""),
        ],
    );
    let nodes = "
        - {aliases: [db2], start: ['{set.DB_ARG}'], mounts: {/etc/c: ../more/c}}
        - {aliases: [db1], environment: {A: a, B: own}, mounts: {/etc/c: ../base/c}}";
    assert_eq!(db.yaml["nodes"], yaml(nodes));
}

#[test]
fn the_override_file_is_merged() {
    let db = translate(
        "services: {db: {image: 'db:1', command: [a, b], ports: [1], environment: [A=a, B=b, C=c], volumes: ['v:/etc/c', 'w:/data']}}",
        &[
            (
                "compose.override.yaml",
                "services: {db: {image: 'db:2', command: [c], ports: !override [2], environment: {A: new, B: !reset null}, volumes: ['./c:/etc/c']}}",
            ),
            ("c", ""),
        ],
    );
    assert!(db.yaml["image"] == "db:2" && db.yaml["port"] == 2);
    assert_eq!(
        db.yaml["server"],
        yaml(
            "{start: [c], environment: {A: new, C: c}, mounts: {/data: '{data}/data', /etc/c: ../c}}"
        )
    );
    db.assert_notes(&["compose.override.yaml"]);
}

#[test]
fn a_known_store_gets_its_operations_on_its_configured_port() {
    for (fields, port) in [
        ("image: redis", 6379),
        ("image: redis, command: redis-server --port 7000", 7000),
        (
            "image: redis, command: [sh, -c, 'exec redis-server --port 7000']",
            7000,
        ),
        ("image: redis, volumes: ['./r.conf:/r.conf']", 7001),
        (
            "image: etcd, environment: {ETCD_LISTEN_CLIENT_URLS: 'http://0.0.0.0:4001'}",
            4001,
        ),
    ] {
        let db = translate(
            &cluster("db#", fields),
            &[("r.conf", "# port 1\nport 7001\n")],
        );
        assert_eq!(db.yaml["port"], port, "{fields}");
        assert!(db.yaml["operations"]["cas"].is_mapping() && !db.notes.contains("guesses"));
    }
    let fields = "image: redis, command: redis-server --port 700# --requirepass x";
    translate(&cluster("db#", fields), &[])
        .assert_notes(&["different ports (7001, 7002, 7003)", "--requirepass"]);
    translate(&cluster("db#", "image: db, ports: ['770#:770#']"), &[])
        .assert_notes(&["different ports (7701, 7702, 7703): add `port-step: 1`"]);
    assert!(
        translate(&cluster("db#", "image: rqlite/rqlite"), &[]).yaml["server"]["bootstrap"]
            .is_mapping()
    );
}

#[test]
fn each_kind_of_mount_is_translated_or_noted() {
    let fields = "image: db, volumes: ['certs:/certs', 'own#:/own', './#/conf:/opt/conf', './#/data:/data', '${PWD}/none.xml:/n.xml',
        '/etc/localtime:/etc/localtime:ro', '${PWD}/../near:/near:ro', {type: tmpfs, target: /fast}], configs: [inline], secrets: [key]";
    let compose = cluster("db#", fields)
        + "  setup: {image: db, volumes: ['certs:/out']}\nconfigs: {inline: {content: '{a}'}}\nsecrets: {key: {file: key}}";
    let files = [
        ("1/conf/a", ""),
        ("2/conf/a", ""),
        ("3/conf/a", ""),
        ("1/data/old", ""),
        ("key", ""),
    ];
    let db = translate(&compose, &files);
    let mounts = "{/certs: '{shared}/certs', /own: '{data}/own', /data: '{data}/data', /n.xml: ../none.xml, /fast: '{data}/fast',
        /inline: '{dir}/configs-inline', /run/secrets/key: ../key}";
    assert_eq!(db.yaml["server"]["mounts"], yaml(mounts));
    assert_eq!(
        db.yaml["server"]["files"],
        yaml("{configs-inline: '{{a}}'}")
    );
    assert_eq!(
        db.yaml["nodes"][2]["mounts"],
        yaml("{/opt/conf: ../3/conf}")
    );
    db.assert_notes(&[
        "certs (setup)",
        "share these volumes: certs",
        "./1/data",
        "needs them: ./none.xml",
        "/etc/localtime",
        "tmpfs",
    ]);
}

#[test]
fn one_image_can_have_several_roles() {
    let compose = cluster("etcd#", "image: pg, command: etcd --name etcd#")
        + "  proxy: {image: pg, command: haproxy}\n"
        + &three_services(
            "pg#",
            "image: pg, environment: {DCS: 'etcd1:1,etcd2:1,etcd3:1'}",
        );
    let db = translate(&compose, &[]);
    assert_eq!(db.servers, "pg1 pg2 pg3");
    db.assert_notes(&[
        "--service etcd1,etcd2,etcd3 or --service proxy",
        "need these services, which are left out: etcd1, etcd2, etcd3",
    ]);
    let tie = cluster("meta#", "image: db") + &three_services("data#", "image: db");
    let error = attempt(&tie, &[], &[]).unwrap_err();
    assert!(
        error.ends_with("--service meta1,meta2,meta3 or --service data1,data2,data3"),
        "{error}"
    );
}

#[test]
fn an_untranslatable_file_is_rejected_with_the_cause() {
    for (compose, cause) in [
        ("- a", "no `services`"),
        ("services: {a: 1}", "neither `image` nor `build`"),
        (
            "services: {a: {image: a}, b: {image: b}}",
            "--service a or --service b",
        ),
        (
            "services: {a: {build: a}, b: {build: b}}",
            "--service a or --service b",
        ),
        (
            "services: {a: {image: 'a:${DB_NONE}'}}",
            "the variable DB_NONE",
        ),
        (
            "services: {a: {image: '${DB_NONE:?say which}'}}",
            "say which",
        ),
        (
            "services: {a: {image: '${DB_A/b/c}'}}",
            "not a valid interpolation",
        ),
        ("services: {a: {image: a, env_file: none.env}}", "none.env"),
        ("services: {a: {extends: b}}", "names no service"),
        ("services: {a: {extends: b}, b: {extends: a}}", "circular"),
        ("include: [compose.yaml, compose.yaml]", "circular"),
        ("services: {a: {image: a, scale: 1000000000}}", "replicas"),
    ] {
        let error = attempt(compose, &[], &[]).unwrap_err();
        assert!(error.contains(cause), "{compose}: {error}");
    }
}

#[test]
fn expansion_is_limited() {
    let with_image = |image: &str| format!("services: {{a: {{image: '{image}'}}}}");
    let nested = "${DB_A:-".repeat(200_000) + &"}".repeat(200_000);
    let doubling =
        String::from_iter((0..60).map(|i| format!("DB_{}=${{DB_{i}:-x}}${{DB_{i}:-x}}\n", i + 1)));
    let long = format!("DB_A={}", "x".repeat(100_000));
    let extending = String::from_iter((0..900).map(|i| format!("  s{i}: {{extends: a}}\n")));
    for (compose, env, cause) in [
        ("[".repeat(200_000), "", "100 levels"),
        (with_image(&nested), "", "20 levels"),
        (with_image("a"), &format!("DB_B={nested}"), "20 levels"),
        (with_image("a"), &doubling, "16 MiB"),
        (with_image(&"$DB_A".repeat(30_000)), &long, "16 MiB"),
        (
            format!("services:\n  a: {{image: a, hostname: $DB_A}}\n{extending}"),
            &long,
            "16 MiB",
        ),
    ] {
        let error = attempt(&compose, &[(".env", env)], &[]).unwrap_err();
        assert!(error.contains(cause) && error.len() < 500, "{error}");
    }
}

#[test]
fn a_word_of_a_path_must_match_as_a_whole() {
    for (target, is_data) in [
        ("/var/lib/etcd", true),
        ("/srv/binlog", true),
        ("/opt/confluent/store", true),
        ("/etc/db", false),
        ("/opt/db/certs", false),
        ("/opt/db/tls", false),
    ] {
        let db = translate(
            &cluster("db#", &format!("image: db, volumes: ['./dir#:{target}']")),
            &[],
        );
        let source = db.node_field(0, &["mounts", target]).as_str().unwrap();
        assert_eq!(source.starts_with("{data}"), is_data, "{target}: {source}");
    }
}

#[test]
fn a_health_check_a_start_order_and_the_ignored_end_of_a_command_are_noted() {
    let compose = "services:
  db1: {image: db, command: 'db --tag #a && other', healthcheck: {test: [CMD, dbctl, form]}}
  db2: {image: db, command: 'db --tag #a', depends_on: [db1]}";
    let db = translate(compose, &[]);
    assert_eq!(db.start(0), "db --tag #a");
    db.assert_notes(&[
        "`healthcheck` is left out: CMD dbctl form",
        "`depends_on`",
        "command from `&` on",
    ]);
    let disabled = translate(
        &cluster("db#", "image: db, healthcheck: {test: [NONE]}"),
        &[],
    );
    assert!(
        !disabled.notes.contains("healthcheck"),
        "{}",
        disabled.notes
    );
}

#[test]
fn servers_are_found_under_any_name_of_their_image_and_despite_the_name_of_a_job() {
    let compose = "services:
  db-bootstrap: {image: db, command: serve}
  db-2: {image: 'db:latest', command: serve --join db-bootstrap:7000}
  db-3: {image: docker.io/library/db, command: serve --join db-bootstrap:7000}
  db-init: {image: db, command: serve --check db-2}
  web1: {image: web}
  web2: {image: web}";
    assert_eq!(translate(compose, &[]).servers, "db-bootstrap db-2 db-3");
}

#[test]
fn more_servers_than_a_run_can_have_are_noted() {
    let service = |number| {
        format!(
            "  db{number}: {{image: db, command: db --zone z{}}}\n",
            number % 3
        )
    };
    let compose = format!("services:\n{}", String::from_iter((1..=10).map(service)));
    translate(&compose, &[]).assert_notes(&["exactly 10 nodes", "--service"]);
}
