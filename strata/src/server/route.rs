//! From a client's request to the shard that it is for, and back.

use super::http::Door;
use super::snapshots::await_passed;
use super::waiting::Turn;
use crate::api::{
    Answer, ApiError, ClientId, Condition, KvOp, Request, Session, Step, Transaction,
};
use crate::replica::{HOLDS_LESS, Input, MAX_TIMEOUT_MS};
use crate::shards::Place;
use crate::types::ShardId;
use std::time::Duration;

/// The replica answers every request by its deadline; this is for a replica that can't.
const LAST_RESORT: Duration = Duration::from_secs(8);

/// Has the request answered by its shard, after that has passed the global snapshot that the client has seen the effects of.
pub async fn ask(
    door: &Door,
    turn: Turn,
    seen: u64,
    mut request: Request,
) -> Result<Answer, ApiError> {
    match door.layout.place(&request.op) {
        Place::One(shard) => {
            let patience = request.timeout_ms.unwrap_or(MAX_TIMEOUT_MS);
            let patience = Duration::from_millis(patience.min(MAX_TIMEOUT_MS));
            let several = door.layout.shards() > 1;
            if several && !await_passed(&door.shared, Some(shard), seen, patience).await {
                let message = format!("its shard has not passed the snapshot {seen} in time");
                return Err(ApiError::new("timeout", true, message));
            }
            let next = match &mut request.op {
                KvOp::Scan(scan) => door.layout.clip(scan),
                KvOp::Transfer {
                    to, shard: away, ..
                } => {
                    *away = door.layout.shard_of(to);
                    if *away == shard {
                        return transfer_within(door, shard, turn, request).await;
                    }
                    None
                }
                _ => None,
            };
            let mut answer = ask_shard(door, shard, Some(turn), request).await?;
            answer.next = answer.next.or(next);
            Ok(answer)
        }
        Place::All => register(door, turn, request).await,
        Place::Apart(one, other) => {
            let message = format!(
                "its keys belong to the shards {} and {}, and a transaction to one; the status says how keys are divided",
                one.0, other.0
            );
            Err(ApiError::new("several-shards", true, message))
        }
    }
}

/// A transfer between two keys of a shard is a transaction, and takes effect at one moment.
async fn transfer_within(
    door: &Door,
    shard: ShardId,
    turn: Turn,
    mut request: Request,
) -> Result<Answer, ApiError> {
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
    let answer = ask_shard(door, shard, Some(turn), request).await;
    let answer = answer.map_err(|error| match error.code.as_str() {
        "condition-failed" => ApiError {
            message: HOLDS_LESS.into(),
            ..error
        },
        _ => error,
    })?;
    let left = answer.steps.and_then(|steps| steps.into_iter().next());
    Ok(Answer {
        value: left.flatten(),
        steps: None,
        ..answer
    })
}

/// Opens a session: the first shard gives it a number, and the others get to know it.
async fn register(door: &Door, turn: Turn, request: Request) -> Result<Answer, ApiError> {
    let timeout_ms = request.timeout_ms;
    let answer = ask_shard(door, ShardId::default(), Some(turn), request).await?;
    let Some(number) = answer.registered else {
        return Ok(answer);
    };
    let known = door.layout.all().skip(1).map(|shard| {
        let introduction = Request {
            op: KvOp::Register,
            session: Some(Session {
                client: ClientId::Registered(number),
                sequence: 0,
            }),
            stale: false,
            timeout_ms,
        };
        ask_shard(door, shard, None, introduction)
    });
    // A session that not all know is of no use, and of no harm.
    futures::future::try_join_all(known).await?;
    Ok(answer)
}

async fn ask_shard(
    door: &Door,
    shard: ShardId,
    turn: Option<Turn>,
    request: Request,
) -> Result<Answer, ApiError> {
    let input = |ticket| Input::Request { ticket, request };
    door.ask(shard, turn, LAST_RESORT, input).await
}
