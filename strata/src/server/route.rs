//! Routes a client's request to its shard.

use super::http::AppState;
use super::snapshots::await_passed;
use super::waiting::Permit;
use crate::api::{
    ApiError, ApiResponse, ClientId, Condition, KvOp, Request, Session, Step, Transaction,
};
use crate::replica::{INSUFFICIENT_FUNDS, Input, MAX_TIMEOUT_MS};
use crate::shards::Route;
use crate::types::ShardId;
use std::time::Duration;

/// The replica responds to every request by its deadline. This limit applies if the replica is stuck.
const STUCK_REPLICA_TIMEOUT: Duration = Duration::from_secs(8);

/// Executes a request on its shard, once that shard has passed `seen_snapshot`, the newest global snapshot that the
/// client has observed.
pub async fn call(
    app: &AppState,
    permit: Permit,
    seen_snapshot: u64,
    mut request: Request,
) -> Result<ApiResponse, ApiError> {
    match app.layout.route(&request.op) {
        Route::One(shard) => {
            let max_wait = request.timeout_ms.unwrap_or(MAX_TIMEOUT_MS);
            let max_wait = Duration::from_millis(max_wait.min(MAX_TIMEOUT_MS));
            let is_sharded = app.layout.shards() > 1;
            if is_sharded && !await_passed(&app.shared, Some(shard), seen_snapshot, max_wait).await
            {
                let message =
                    format!("the shard did not pass global snapshot {seen_snapshot} in time");
                return Err(ApiError::new("timeout", true, message));
            }
            let next = match &mut request.op {
                KvOp::Scan(scan) => app.layout.clip(scan),
                KvOp::Transfer {
                    to,
                    shard: target_shard,
                    ..
                } => {
                    *target_shard = app.layout.shard_of(to);
                    if *target_shard == shard {
                        return transfer_within(app, shard, permit, request).await;
                    }
                    None
                }
                _ => None,
            };
            let mut response = send_to_shard(app, shard, Some(permit), request).await?;
            response.next = response.next.or(next);
            Ok(response)
        }
        Route::All => register(app, permit, request).await,
        Route::Apart(first, other) => {
            let message = format!(
                "the keys belong to shards {} and {}, but a transaction must stay within one; see the status for the shard bounds",
                first.0, other.0
            );
            Err(ApiError::new("several-shards", true, message))
        }
    }
}

/// Executes a transfer between two keys of the same shard atomically, as a transaction.
async fn transfer_within(
    app: &AppState,
    shard: ShardId,
    permit: Permit,
    mut request: Request,
) -> Result<ApiResponse, ApiError> {
    if let KvOp::Transfer {
        from, to, amount, ..
    } = request.op
    {
        let add = |key: String, amount| Step::Add { key, amount };
        request.op = KvOp::Txn(Transaction {
            conditions: vec![Condition::AtLeast {
                key: from.clone(),
                amount,
            }],
            steps: vec![add(from, -amount), add(to, amount)],
        });
    }
    let response = send_to_shard(app, shard, Some(permit), request).await;
    let response = response.map_err(|error| match error.code.as_str() {
        "condition-failed" => ApiError {
            message: INSUFFICIENT_FUNDS.into(),
            ..error
        },
        _ => error,
    })?;
    let balance = response.steps.and_then(|steps| steps.into_iter().next());
    Ok(ApiResponse {
        value: balance.flatten(),
        steps: None,
        ..response
    })
}

/// Opens a session. The first shard assigns its ID, which is then registered with the other shards.
async fn register(
    app: &AppState,
    permit: Permit,
    request: Request,
) -> Result<ApiResponse, ApiError> {
    let timeout_ms = request.timeout_ms;
    let response = send_to_shard(app, ShardId::default(), Some(permit), request).await?;
    let Some(number) = response.registered else {
        return Ok(response);
    };
    let registrations = app.layout.all().skip(1).map(|shard| {
        let registration = Request {
            op: KvOp::Register,
            session: Some(Session {
                client: ClientId::Registered(number),
                sequence: 0,
            }),
            stale: false,
            timeout_ms,
        };
        send_to_shard(app, shard, None, registration)
    });
    // A session that only some shards know is unusable but harmless.
    futures::future::try_join_all(registrations).await?;
    Ok(response)
}

async fn send_to_shard(
    app: &AppState,
    shard: ShardId,
    permit: Option<Permit>,
    request: Request,
) -> Result<ApiResponse, ApiError> {
    let input = |ticket| Input::Request { ticket, request };
    app.call(shard, permit, STUCK_REPLICA_TIMEOUT, input).await
}
