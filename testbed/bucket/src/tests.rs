//! Tests the faults and the limits over HTTP. `harness/tests/program/bucket_protocol.rs` compares ordinary responses with other servers.

use super::*;
use faultfs::PointAction;

/// The status and the body, which is `None` if it was cut.
type Reply = (u16, Option<String>);

async fn serve(options: Options) -> Bucket {
    Bucket::serve([127, 0, 0, 1].into(), options).await.unwrap()
}

/// Sends a request that is written as `METHOD PATH HEADER=VALUE...`.
fn send(bucket: &Bucket, request: &str, body: &str) -> JoinHandle<Reply> {
    let words = Vec::from_iter(request.split(' '));
    let client = reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap();
    let mut request = client.request(
        words[0].parse().unwrap(),
        format!("{}/{NAME}/{}", bucket.url(), words[1]),
    );
    for (name, value) in words[2..]
        .iter()
        .filter_map(|header| header.split_once('='))
    {
        request = request.header(name, value);
    }
    let request = request
        .header("authorization", format!("AWS {}:", bucket.access_key("n1")))
        .body(body.to_owned());
    tokio::spawn(async {
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.text().await.ok())
    })
}

async fn status(bucket: &Bucket, request: &str) -> u16 {
    send(bucket, request, "").await.unwrap().0
}

async fn stop_at(bucket: &Bucket, point: &str, request: &str) -> JoinHandle<Reply> {
    bucket
        .gate("n1")
        .arm(vec![point.parse().unwrap()], false, 0);
    let reply = send(bucket, request, "");
    while bucket.gate("n1").hit().is_none() {
        assert!(!reply.is_finished(), "{request} has not stopped at {point}");
        tokio::task::yield_now().await;
    }
    reply
}

#[tokio::test]
async fn each_fault_has_its_response_and_its_effect() {
    use RequestFault::*;
    // The statuses are those of the request, and of reading `new` before and after the healing.
    for (fault, point, request, expected) in [
        (ServerError, "before PUT new", "PUT new", [500, 404, 404]),
        (ServerError, "after PUT new", "PUT new", [500, 200, 200]),
        (UploadTimeout, "before PUT **", "PUT new", [400, 404, 404]),
        (
            Conflict,
            "before PUT-if-absent new",
            "PUT new if-none-match=*",
            [409, 404, 404],
        ),
        (
            ErrorIn200,
            "before COPY new",
            "PUT new x-amz-copy-source=shakedown/old",
            [200, 404, 404],
        ),
        (Throttle, "before PUT new", "PUT new", [503, 503, 404]),
        (CutBody, "after GET old", "GET old", [200, 404, 404]),
        (LateEffect, "before PUT new", "PUT new", [500, 404, 200]),
    ] {
        assert!(fault.applies_at(&point.parse().unwrap()));
        let bucket = serve(Options::default()).await;
        send(&bucket, "PUT old", "content").await.unwrap();
        let reply = stop_at(&bucket, point, request).await;
        assert!(bucket.gate("n1").fail(fault, Duration::from_secs(600)));
        let ((own, body), during) = (reply.await.unwrap(), status(&bucket, "GET new").await);
        bucket.gate("n1").heal();
        assert_eq!(
            [own, during, status(&bucket, "GET new").await],
            expected,
            "{fault:?}"
        );
        assert_eq!(
            body.map(|body| body.contains("<Error>")),
            (fault != CutBody).then_some(true),
            "{fault:?}"
        );
    }
}

#[tokio::test]
async fn a_held_request_is_overtaken_and_a_held_response_is_lost() {
    for (point, expected) in [
        ("before PUT-if-absent log", [200, 412]),
        ("after PUT-if-absent log", [412, 500]),
    ] {
        let (bucket, request) = (serve(Options::default()).await, "PUT log if-none-match=*");
        let held = stop_at(&bucket, point, request).await;
        bucket.gate("n1").act(PointAction::Delay(Duration::MAX));
        let other = status(&bucket, request).await;
        bucket.gate("n1").act(PointAction::Release);
        assert_eq!([other, held.await.unwrap().0], expected);
    }
}

#[tokio::test]
async fn a_delay_and_a_throttling_end_without_a_healing() {
    let bucket = serve(Options::default()).await;
    let delayed = stop_at(&bucket, "before PUT log", "PUT log").await;
    bucket
        .gate("n1")
        .act(PointAction::Delay(Duration::from_millis(1)));
    assert_eq!(delayed.await.unwrap().0, 200);
    let throttled = stop_at(&bucket, "before PUT log", "PUT log").await;
    bucket
        .gate("n1")
        .fail(RequestFault::Throttle, Duration::ZERO);
    assert_eq!(
        [throttled.await.unwrap().0, status(&bucket, "GET log").await],
        [503, 200]
    );
}

#[tokio::test]
async fn the_request_at_which_a_client_crashes_has_no_effect() {
    let bucket = serve(Options::default()).await;
    let reply = stop_at(&bucket, "before PUT log", "PUT log").await;
    bucket.gate("n1").act(PointAction::Crash);
    bucket.gate("n1").act(PointAction::Resume);
    reply.await.unwrap();
    assert_eq!(status(&bucket, "GET log").await, 404);
}

#[tokio::test]
async fn a_zombie_waits_until_it_is_released() {
    let bucket = serve(Options::default()).await;
    let zombie = send(&bucket, "PUT log if-none-match=*", "");
    bucket.replace_key("n1");
    assert_eq!(
        [
            status(&bucket, "GET log").await,
            status(&bucket, "PUT log").await
        ],
        [404, 200]
    );
    bucket.release_replaced_keys();
    assert_eq!(zombie.await.unwrap().0, 412);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_many_concurrent_conditional_writes_wins() {
    let bucket = serve(Options::default()).await;
    let statuses =
        futures::future::join_all((0..32).map(|_| status(&bucket, "PUT log if-none-match=*")))
            .await;
    assert_eq!(
        statuses
            .iter()
            .filter(|status| **status != 412)
            .collect::<Vec<_>>(),
        [&200]
    );
}

#[tokio::test]
async fn only_what_s3_would_have_served_counts_as_a_limitation() {
    let bucket = serve(Options {
        capacity_bytes: 2_000,
        ..Options::default()
    })
    .await;
    for (request, expected, limitations) in [
        ("PUT one content-md5=wrong", 400, 0),
        ("GET one?X-Amz-Credential=stranger-0/", 403, 0),
        ("PUT one", 200, 0),
        ("PUT two", 501, 1),
        ("DELETE one", 204, 1),
        ("PUT two", 200, 1),
        ("GET two?tagging", 501, 2),
    ] {
        assert_eq!(
            (status(&bucket, request).await, bucket.limitations().len()),
            (expected, limitations),
            "{request}"
        );
    }
}

#[tokio::test]
async fn a_chunked_upload_is_stored_without_its_framing() {
    let bucket = serve(Options::default()).await;
    let body = "2;chunk-signature=0\r\nab\r\n1\r\nc\r\n0\r\nx-amz-checksum-crc32:NSRBwg==\r\n\r\n";
    send(
        &bucket,
        "PUT log x-amz-content-sha256=STREAMING-UNSIGNED-PAYLOAD-TRAILER",
        body,
    )
    .await
    .unwrap();
    assert_eq!(
        send(&bucket, "GET log", "").await.unwrap(),
        (200, Some("abc".into()))
    );
}

#[tokio::test]
async fn a_probe_meets_each_outage() {
    let bucket = serve(Options::default()).await;
    for (outage, expected) in [
        (Some(Outage::Unavailable), [503, 503]),
        (Some(Outage::NoWrites), [503, 404]),
        (None, [204, 404]),
    ] {
        bucket.set_outage(outage);
        assert_eq!(
            [
                bucket.probe().await.unwrap().0,
                status(&bucket, "GET log").await
            ],
            expected
        );
    }
}
