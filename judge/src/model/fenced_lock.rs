//! A lock whose holders carry growing tokens.

use super::{Model, Mutex};
use crate::{Op, Ret, Value};

/// A [`Mutex`](super::Mutex) that gives every holder a greater fencing token than those before, so that
/// what it protects can turn away a holder that does not know yet that it lost the lock.
///
/// Tokens are whole numbers and may leave gaps. An acquire that gave no token takes part as a lock
/// without one. One of unknown outcome has a token that nobody saw: the least that it could have been.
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
                // Without a first token there is no least one.
                None => None,
            },
            (Op::Acquire { .. }, Some(Ret::Done | Ret::Value(Value::Nil)))
            | (Op::Release { .. }, _) => self.token,
            _ => return None,
        };
        let lock = self.lock.step(op, None)?;
        Some(Self { lock, token })
    }

    /// A string is a wrong token. Collections, keywords and the like may be a status, or hold a token under an unknown name.
    fn understands(_op: &Op, ret: &Ret) -> bool {
        match ret {
            Ret::Value(token @ Value::Text(text)) => {
                token.as_integer().is_some() || !(token.as_edn().is_some() || text.starts_with(':'))
            }
            _ => true,
        }
    }

    fn describe(&self) -> String {
        let holder = self.lock.describe();
        match self.token {
            None => holder,
            Some(token) => format!("{holder}, last token {token}"),
        }
    }
}
