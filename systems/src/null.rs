//! A system that responds immediately from the harness's own memory.
//!
//! It is the reference store ([`checker::store`]) behind one lock, so it supports every operation and all its histories
//! are valid. It runs no process and needs no environment, so a run measures only the harness's own overhead.

use crate::{Client, Properties, Result, System};
use async_trait::async_trait;
use checker::store::Store;
use checker::{Op, Outcome};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use testbed::{Environment, NodeId};

pub const NAME: &str = "null";

/// The in-memory system, whose clients all share one reference store.
#[derive(Default)]
pub struct Null {
    store: Arc<Mutex<Store>>,
}

struct NullClient {
    store: Arc<Mutex<Store>>,
}

impl Null {
    pub fn new() -> Self {
        Self::default()
    }
}

#[async_trait]
impl Client for NullClient {
    async fn invoke(&mut self, op: &Op, _deadline: Duration) -> Outcome {
        let mut store = self.store.lock();
        match store.apply(op) {
            Ok(ret) => Outcome::Ok(ret),
            Err(reason) => Outcome::Fail(reason),
        }
    }

    fn disconnect(&mut self) {}
}

#[async_trait]
impl System for Null {
    fn name(&self) -> &'static str {
        NAME
    }

    fn supports(&self, _op: &Op) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties::default()
    }

    fn supports_local_read(&self, _read: &Op) -> bool {
        false
    }

    async fn setup(&self, _env: Arc<dyn Environment>) -> Result<()> {
        Ok(())
    }

    async fn ready(&self, _limit: Duration) -> Result<()> {
        Ok(())
    }

    async fn connect(&self, _node: &NodeId) -> Result<Box<dyn Client>> {
        Ok(Box::new(NullClient {
            store: Arc::clone(&self.store),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::{Key, Reason, Ret, Value};

    #[tokio::test]
    async fn clients_of_all_nodes_share_one_register_and_list_store() {
        let system = Null::new();
        let limit = Duration::from_secs(1);
        let mut first = system.connect(&NodeId::new("n1")).await.unwrap();
        let mut second = system.connect(&NodeId::new("n2")).await.unwrap();
        let key = Key::from(7);
        let read = Op::Read { key: key.clone() };
        let cas = |from: i64, to: i64| Op::Cas {
            key: Key::from(7),
            from: from.into(),
            to: to.into(),
        };

        assert_eq!(
            second.invoke(&read, limit).await,
            Outcome::Ok(Ret::Value(Value::Nil))
        );
        let write = Op::Write {
            key: key.clone(),
            value: 1.into(),
        };
        assert_eq!(first.invoke(&write, limit).await, Outcome::Ok(Ret::Done));
        assert_eq!(
            second.invoke(&cas(1, 2), limit).await,
            Outcome::Ok(Ret::Done)
        );
        assert_eq!(
            first.invoke(&cas(1, 3), limit).await,
            Outcome::Fail(Reason::new("cas-mismatch: holds 2"))
        );
        let append = Op::Append {
            key: key.clone(),
            value: 5,
        };
        assert_eq!(first.invoke(&append, limit).await, Outcome::Ok(Ret::Done));
        assert_eq!(
            second.invoke(&Op::List { key }, limit).await,
            Outcome::Ok(Ret::List(vec![5]))
        );
        assert_eq!(
            first.invoke(&read, limit).await,
            Outcome::Ok(Ret::Value(2.into()))
        );
    }
}
