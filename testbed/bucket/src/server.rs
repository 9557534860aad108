//! Takes each request from its connection through its points to the objects, and back.

use crate::request::{MAX_BODY_BYTES, Request};
use crate::response::{Error, Response, Result};
use crate::{Gate, Outage, RequestFault, Shared, objects};
use axum::body::{Body, HttpBody};
use axum::extract::connect_info::{ConnectInfo, Connected};
use axum::handler::HandlerWithoutStateExt;
use axum::http::HeaderValue;
use axum::serve::IncomingStream;
use bytes::Bytes;
use faultfs::{Point, RequestKind};
use futures::{StreamExt, stream};
use socket2::{SockRef, Socket};
use std::fmt::Arguments;
use std::io::{self, Seek, Write};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};
use tokio::net::TcpListener;
use tokio::sync::SemaphorePermit;
use tokio::time::sleep;

const MAX_LOG_BYTES: u64 = 32 << 20;
const MAX_LIMITATIONS: usize = 10;
/// Maximum time for which the rest of a refused body is read.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The time that half of a body gets to leave before its connection is broken.
const FLUSH_TIME: Duration = Duration::from_millis(5);

/// A second handle of a request's socket.
#[derive(Clone)]
struct Connection(Option<Arc<Socket>>);

impl Connected<IncomingStream<'_, TcpListener>> for Connection {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Self {
        let _ = stream.io().set_nodelay(true);
        Self(SockRef::from(stream.io()).try_clone().ok().map(Arc::new))
    }
}

impl Connection {
    /// Returns a response that is never sent. hyper drops the connection at its error, and without lingering that is a reset.
    fn reset(&self) -> axum::response::Response {
        if let Some(socket) = &self.0 {
            let _ = socket.set_linger(Some(Duration::ZERO));
        }
        let error = io::Error::from(io::ErrorKind::ConnectionReset);
        let response = encode(Error::INTERNAL.into(), false);
        response.map(|_| Body::from_stream(stream::iter([Err::<Bytes, _>(error)])))
    }
}

pub(crate) async fn run(listener: TcpListener, shared: Weak<Shared>) {
    let handler = move |ConnectInfo(connection): ConnectInfo<Connection>,
                        request: axum::extract::Request| async move {
        let Some(shared) = shared.upgrade() else {
            return encode(Error::NO_SUCH_BUCKET.into(), false);
        };
        let (method, uri) = (request.method().clone(), request.uri().clone());
        // hyper sends no `100 Continue` for an empty body, after which some releases of boto3 cannot reuse the connection.
        let must_close = request.headers().contains_key("expect") && request.body().is_end_stream();
        let mut response = shared
            .serve(request, &connection)
            .await
            .unwrap_or_else(|error| {
                let response = shared.refuse(error);
                shared.log(format_args!(
                    "- {method} {}: {}",
                    uri.path(),
                    response.status
                ));
                encode(response, false)
            });
        if must_close {
            response
                .headers_mut()
                .insert("connection", HeaderValue::from_static("close"));
        }
        response
    };
    // It retries after an error, and never returns.
    let _ = axum::serve(
        listener,
        handler.into_make_service_with_connect_info::<Connection>(),
    )
    .await;
}

impl Shared {
    async fn serve(
        self: &Arc<Self>,
        request: axum::extract::Request,
        connection: &Connection,
    ) -> Result<axum::response::Response> {
        let start = std::time::Instant::now();
        let (head, body) = request.into_parts();
        let (body, _reserved) = self.receive(body).await?;
        let request = Request::parse(head, body)?;
        self.transfer(request.body.len()).await;
        let gate = self.admit(&request).await?;
        let pass = async |is_before: bool| {
            let point = Point::at_request(request.kind?, request.subject());
            gate.as_ref()?
                .pass(
                    if is_before { point.before() } else { point },
                    request.to_string(),
                )
                .await
        };
        let mut fault = if request.is_write() {
            pass(true).await
        } else {
            None
        };
        let mut response = Response::default();
        if fault.is_none() {
            response = self.apply(&request);
            // A write that was refused has changed nothing.
            if response.status.is_success() || !request.is_write() {
                fault = pass(false).await;
            }
        }
        if let Some((fault, gate)) = fault.zip(gate) {
            response = self.inject(fault, &gate, &request, response);
        }
        self.transfer(if request.kind == Some(RequestKind::Head) {
            0
        } else {
            response.body.len()
        })
        .await;
        if request.is_write() && !request.body.is_empty() && response.status.is_success() {
            let longest = &mut self.state.lock().longest_upload;
            *longest = (*longest).max(Some(start.elapsed()));
        }
        if matches!(fault, Some(RequestFault::Reset | RequestFault::LateEffect)) {
            return Ok(connection.reset());
        }
        Ok(encode(response, fault == Some(RequestFault::CutBody)))
    }

    /// Reads a body, and reserves the memory for it. One of unknown length reserves only what has arrived, since it may stay open
    /// for as long as its client likes.
    async fn receive(&self, body: Body) -> Result<(Bytes, SemaphorePermit<'_>)> {
        let too_large = || {
            Error::Limitation(format!(
                "the bucket takes at most {} MiB in one request, and twice that in all open ones",
                MAX_BODY_BYTES >> 20
            ))
        };
        let announced = body.size_hint().upper().unwrap_or(0);
        if announced > MAX_BODY_BYTES.into() {
            return Err(too_large());
        }
        let mut reserved = self
            .buffers
            .acquire_many(announced as u32)
            .await
            .map_err(|_| Error::INTERNAL)?;
        let mut content = Vec::with_capacity(announced as usize);
        let mut chunks = body.into_data_stream();
        while let Some(chunk) = chunks.next().await {
            content.extend_from_slice(&chunk.map_err(|_| Error::INCOMPLETE_BODY)?);
            let missing = content.len().saturating_sub(reserved.num_permits());
            // Bodies that waited for each other's memory would never end.
            match self.buffers.try_acquire_many(missing as u32) {
                Ok(more) if content.len() <= MAX_BODY_BYTES as usize => reserved.merge(more),
                _ => {
                    // Most clients only read the response when they have sent everything.
                    let drain = async { while let Some(Ok(_)) = chunks.next().await {} };
                    let _ = tokio::time::timeout(DRAIN_TIMEOUT, drain).await;
                    return Err(too_large());
                }
            }
        }
        Ok((content.into(), reserved))
    }

    /// Waits as long as a body takes in one direction.
    async fn transfer(&self, bytes: usize) {
        let micros = (bytes as u64 * 1_000_000)
            .checked_div(self.options.bytes_per_second)
            .unwrap_or(0);
        let time = self.options.latency / 2 + Duration::from_micros(micros);
        if !time.is_zero() {
            sleep(time).await;
        }
    }

    /// Applies outages, and returns the gate of the request's node unless its access key has been replaced.
    async fn admit(&self, request: &Request) -> Result<Option<Arc<Gate>>> {
        let owner = || {
            let (node, number) = request.access_key()?.rsplit_once('-')?;
            let (gate, current) = self.state.lock().nodes.get(node)?.clone();
            Some((gate, number.parse() == Ok(current)))
        };
        let (gate, is_current) = owner().ok_or(Error::S3(403, "InvalidAccessKeyId"))?;
        if !is_current {
            let _ = self
                .holds_replaced_keys
                .subscribe()
                .wait_for(|holds| !holds)
                .await;
        }
        let outage = self
            .state
            .lock()
            .outage
            .filter(|outage| *outage != Outage::NoWrites || request.is_write());
        self.state.lock().affected_by_outage += u64::from(outage.is_some());
        match outage {
            Some(Outage::Slow(delay)) => sleep(delay).await,
            Some(Outage::Unavailable) => return Err(Error::S3(503, "ServiceUnavailable")),
            Some(Outage::NoWrites) => return Err(Error::SLOW_DOWN),
            None if gate.is_throttled() => return Err(Error::SLOW_DOWN),
            None => {}
        }
        Ok(is_current.then_some(gate))
    }

    fn apply(&self, request: &Request) -> Response {
        use RequestKind::{AbortUpload, Delete, DeleteBatch, Get, Head};
        let mut state = self.state.lock();
        match request.kind {
            None | Some(Get | Head | Delete | DeleteBatch | AbortUpload) => {
                state.usage.other_requests += 1
            }
            Some(_) => state.usage.writes_and_lists += 1,
        }
        state.usage.uploaded_bytes += request.body.len() as u64;
        let result = state.objects.apply(request, SystemTime::now());
        drop(state);
        let response = result.unwrap_or_else(|error| self.refuse(error));
        self.log(format_args!(
            "{} {request}: {}",
            request.access_key().unwrap_or_default(),
            response.status.as_u16()
        ));
        response
    }

    fn inject(
        self: &Arc<Self>,
        fault: RequestFault,
        gate: &Gate,
        request: &Request,
        response: Response,
    ) -> Response {
        self.log(format_args!(
            "{} {request}: injected {}",
            request.access_key().unwrap_or_default(),
            fault.name()
        ));
        match fault {
            RequestFault::ServerError => Error::INTERNAL.into(),
            RequestFault::UploadTimeout => Error::S3(400, "RequestTimeout").into(),
            // The point of a copy or a completion does not show whether it has a condition.
            RequestFault::Conflict if !request.is_conditional() => Error::INTERNAL.into(),
            RequestFault::Conflict => Error::S3(409, "ConditionalRequestConflict").into(),
            RequestFault::ErrorIn200 if request.kind == Some(RequestKind::DeleteBatch) => {
                objects::batch_result(request, |_, _| Err(Error::INTERNAL))
            }
            RequestFault::ErrorIn200 => Response::from(Error::INTERNAL).with_status(200),
            RequestFault::Throttle => Error::SLOW_DOWN.into(),
            RequestFault::CutBody | RequestFault::Reset => response,
            RequestFault::LateEffect => {
                let (shared, request) = (Arc::downgrade(self), request.clone());
                gate.postpone(move || drop(shared.upgrade().map(|shared| shared.apply(&request))));
                response
            }
        }
    }

    fn refuse(&self, error: Error) -> Response {
        let limitations = &mut self.state.lock().limitations;
        if let Error::Limitation(why) | Error::OtherBucket(why) = &error
            && limitations.len() < MAX_LIMITATIONS
        {
            limitations.insert(why.clone());
        }
        error.into()
    }

    /// Appends a line to the log, which ends at its limit or at its first error.
    fn log(&self, line: Arguments<'_>) {
        let line = format!(
            "{} {line}\n",
            humantime::format_rfc3339_millis(SystemTime::now())
        );
        self.state.lock().log.take_if(|file| {
            let length = file
                .write_all(line.as_bytes())
                .and_then(|()| file.stream_position());
            !length.is_ok_and(|length| length < MAX_LOG_BYTES)
        });
    }
}

fn encode(response: Response, is_cut: bool) -> axum::response::Response {
    let length = response.body.len();
    let Response {
        status,
        headers,
        body,
    } = response.with("content-length", length);
    let body = if is_cut {
        let error = async {
            sleep(FLUSH_TIME).await;
            Err(io::Error::from(io::ErrorKind::ConnectionReset))
        };
        Body::from_stream(stream::iter([Ok(body.slice(..length / 2))]).chain(stream::once(error)))
    } else {
        body.into()
    };
    axum::response::IntoResponse::into_response((status, headers, body))
}
