//! The model of a bank, with all accounts in one object.

use super::{Model, MultiRegister};
use crate::{Key, Op, Ret, Value};

/// Registers that hold balances. A transfer takes effect only if its source account has sufficient funds. Transfers
/// treat nil as 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Accounts(pub MultiRegister);

impl Accounts {
    fn add(&mut self, account: &Key, amount: i64) -> Option<()> {
        let balance = match self.0.get(account) {
            Value::Nil => amount,
            Value::Int(held) => held.checked_add(amount)?,
            Value::Text(_) => return None,
        };
        (amount >= 0 || balance >= 0).then(|| self.0.set(account, balance.into()))
    }
}

impl Model for Accounts {
    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let Op::Transfer { from, to, amount } = op else {
            return self.0.step(op, ret).map(Self);
        };
        let mut next = self.clone();
        next.add(from, amount.checked_neg()?)?;
        next.add(to, *amount)?;
        Some(next)
    }

    fn understands(op: &Op, ret: &Ret) -> bool {
        MultiRegister::understands(op, ret)
    }

    fn partition(op: &Op) -> Option<Key> {
        MultiRegister::partition(op)
    }

    fn memory(&self) -> usize {
        self.0.memory()
    }

    fn describe(&self) -> String {
        self.0.describe()
    }
}
