//! The model of a lock with fencing tokens.

use super::{Model, Mutex};
use crate::history::Operation;
use crate::{Op, Ret, Value};

/// A [`Mutex`](super::Mutex) that gives each holder a greater fencing token than all earlier holders, so that the
/// protected resource can reject a client that has lost the lock without knowing it.
///
/// Tokens are integers and may have gaps. An acquire that returned no token is treated as a plain acquire. An
/// indeterminate acquire is assumed to have received the smallest possible token.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FencedLock {
    lock: Mutex,
    token: Option<i128>,
}

impl Model for FencedLock {
    const TRACEABLE: bool = true;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let token = match (op, ret) {
            (Op::Acquire { .. }, Some(Ret::Value(token))) if self.token < token.as_integer() => {
                token.as_integer()
            }
            (Op::Acquire { .. }, Some(ret)) if !Self::understands(op, ret) => self.token,
            (Op::Acquire { .. }, None) => match self.token {
                Some(token) => Some(token.checked_add(1)?),
                // Before the first known token there is no lower bound.
                None => None,
            },
            (Op::Acquire { .. }, Some(Ret::Done | Ret::Value(Value::Nil)))
            | (Op::Release { .. }, _) => self.token,
            _ => return None,
        };
        let lock = self.lock.step(op, None)?;
        Some(Self { lock, token })
    }

    fn known_state_after(op: &Op, ret: &Ret) -> Option<Self> {
        match (op, ret) {
            (Op::Acquire { .. }, Ret::Value(token)) if token.as_integer().is_some() => {
                Self::default().step(op, Some(ret))
            }
            _ => None,
        }
    }

    /// A string counts as an invalid token. Collections, keywords and similar values are not understood, since they may
    /// be a status or contain a token under an unknown name.
    fn understands(_op: &Op, ret: &Ret) -> bool {
        match ret {
            Ret::Value(token @ Value::Text(text)) => {
                token.as_integer().is_some() || !(token.as_edn().is_some() || text.starts_with(':'))
            }
            _ => true,
        }
    }

    fn refute_by_counting(&self, operations: &[Operation<'_>]) -> Option<usize> {
        self.lock
            .refute_by_counting(operations)
            .or_else(|| super::permits::stale_token(operations))
    }

    fn describe(&self) -> String {
        let holder = self.lock.describe();
        match self.token {
            None => holder,
            Some(token) => format!("{holder}, last token {token}"),
        }
    }
}
