use super::*;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Sends the writes `a` to key 1 and `b` to key 2 at the same time. The server sends each response of the script once it has received the
/// text before it, and then closes the connection. Returns the outcomes, and all that the server has received.
async fn write_two(section: &str, script: Vec<(&'static [u8], Vec<u8>)>) -> ([String; 2], Vec<u8>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (server, pool) = (listener.local_addr().unwrap(), Arc::default());
    let serving = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut received = Vec::new();
        for (awaited, response) in script {
            while !received.windows(awaited.len()).any(|part| part == awaited) {
                assert!(stream.read_buf(&mut received).await.unwrap() > 0);
            }
            stream.write_all(&response).await.unwrap();
        }
        received
    });
    let section: Section = serde_yaml::from_str(section).unwrap();
    let refusals = &*vec![serde_yaml::from_str("error: [READONLY]").unwrap()].leak();
    let write = async |key: i64, value: &str| {
        let op = Op::Write {
            key: key.into(),
            value: checker::Value::Text(value.into()),
        };
        match section
            .writer(&pool, Endpoint::plain(server), refusals)
            .unwrap()
            .invoke(&op, TIMEOUT)
            .await
        {
            Outcome::Ok(_) => "ok".to_owned(),
            Outcome::Fail(reason) => format!("refused, {reason}"),
            Outcome::Info(reason) => reason.to_string(),
        }
    };
    let outcomes = futures::future::join(write(1, "a"), write(2, "b")).await;
    (outcomes.into(), serving.await.unwrap())
}

#[tokio::test]
async fn an_error_that_the_description_does_not_list_may_have_taken_effect() {
    let script = vec![(&b"b\r\n"[..], b"-TIMEOUT no quorum\r\n+OK\r\n".to_vec())];
    let (outcomes, _) = write_two("redis: [SET, '{key}', '{value}']", script).await;
    assert_eq!(outcomes, ["answer: TIMEOUT no quorum", "ok"]);
}

#[tokio::test]
async fn redis_commands_do_not_wait_for_each_other() {
    let script = vec![(&b"b\r\n"[..], b"-READONLY a replica\r\n+OK\r\n".to_vec())];
    let (outcomes, received) = write_two("redis: [SET, '{key}', '{value}']", script).await;
    assert_eq!(outcomes, ["refused, answer: READONLY a replica", "ok"]);
    assert_eq!(
        received,
        b"*3\r\n$3\r\nSET\r\n$1\r\n1\r\n$1\r\na\r\n*3\r\n$3\r\nSET\r\n$1\r\n2\r\n$1\r\nb\r\n"
    );
}

#[tokio::test]
async fn a_closed_connection_fails_the_writes_without_a_response() {
    let script = vec![(&b"b\r\n"[..], b"+OK\r\n".to_vec())];
    let (outcomes, _) = write_two("redis: [SET, '{key}', '{value}']", script).await;
    assert_eq!(outcomes, ["ok", "broken: the server closed the connection"]);
}

#[tokio::test]
async fn jetstream_may_acknowledge_in_any_order() {
    let message =
        |number: u32, body: &str| format!("MSG _INBOX.x.{number} 1 {}\r\n{body}\r\n", body.len());
    for refusal in [
        message(1, r#"{"error":{"code":503},"seq":0}"#),
        "HMSG _INBOX.x.1 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n".into(),
    ] {
        let responses = message(2, r#"{"stream":"KV_b","seq":7}"#) + &refusal;
        let script = vec![
            (&b"\r\nb\r\n"[..], b"INFO {}\r\nPING\r\n".to_vec()),
            (b"PONG\r\n", responses.into_bytes()),
        ];
        let ([first, second], received) = write_two("nats: 'kv.{key}'", script).await;
        assert!(
            first.starts_with("answer: ") && first.contains("503"),
            "{first}"
        );
        assert_eq!(second, "ok");
        assert!(
            String::from_utf8(received)
                .unwrap()
                .contains("\r\nPUB kv.2 _INBOX.")
        );
    }
}

#[tokio::test]
async fn a_missing_zookeeper_node_is_created() {
    let response = |number: i32, error: i32| {
        [
            &16i32.to_be_bytes()[..],
            &number.to_be_bytes(),
            &[0; 8],
            &error.to_be_bytes(),
        ]
        .concat()
    };
    let session = vec![0, 0, 0, 1, 0];
    let script = vec![
        (
            &b"/2"[..],
            [session, response(1, -101), response(2, -102)].concat(),
        ),
        (b"anyone\0\0\0\0", response(3, 0)),
    ];
    let (outcomes, received) = write_two("zookeeper: '/{key}'", script).await;
    assert_eq!(outcomes, ["ok", "answer: ZooKeeper's error -102"]);
    let set_data = b"\0\0\0\x17\0\0\0\x01\0\0\0\x05\0\0\0\x02/1\0\0\0\x01a\xff\xff\xff\xff";
    assert!(received[zookeeper::greeting().len()..].starts_with(set_data));
}
