//! The kinds of history that can be generated.

use super::Planted;
use std::fmt;
use std::mem::discriminant;
use std::str::FromStr;

/// A kind of history, named after the model that checks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// Reads and writes.
    Register,
    /// Reads, writes and compare-and-set.
    CasRegister,
    /// String registers that also support delete and concatenation.
    KeyValue,
    /// Transactions over several registers.
    MultiRegister,
    Mutex,
    FencedLock,
    /// A semaphore with the given number of permits.
    Semaphore(u32),
    /// Reads, and additions of amounts from 1 to `values`.
    Counter,
    /// Additions and reads, and also removals unless values are unique.
    Set,
    FifoQueue,
    Stack,
    /// Appends and reads of whole lists.
    Log,
    /// Like `Log`, but values are unique and every list has a final read.
    Ledger,
    /// Transactions of 1 to 4 appends and reads of lists.
    ListAppend,
    /// Transactions of 1 to 4 writes and reads of registers, with unique values.
    RwRegister,
    /// Transfers and reads of all accounts.
    Bank,
    UniqueIds,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot generate histories of {name:?}; known models: {known}")]
pub struct UnknownKind {
    pub name: String,
    pub known: String,
}

/// Each kind with its name and the violations that can be planted in its histories.
const KINDS: [(Kind, &str, &[Planted]); 17] = {
    use Planted::*;
    let register = &[StaleRead, LostWrite, FailedWrite, Phantom];
    let cas = &[StaleRead, LostWrite, SplitBrainCas, FailedWrite, Phantom];
    let lock = &[TooManyHolders, ForeignRelease];
    let queue = &[LostWrite, FailedWrite, Phantom, Duplicate, Reorder];
    let log = &[
        StaleRead,
        LostWrite,
        FailedWrite,
        Phantom,
        Duplicate,
        Reorder,
    ];
    [
        (Kind::Register, "register", register),
        (Kind::CasRegister, "cas-register", cas),
        (Kind::KeyValue, "key-value", cas),
        (
            Kind::MultiRegister,
            "multi-register",
            &[StaleRead, LostWrite, TornRead, FailedWrite, Phantom],
        ),
        (Kind::Mutex, "mutex", lock),
        (
            Kind::FencedLock,
            "fenced-lock",
            &[TooManyHolders, ForeignRelease, StaleToken],
        ),
        (Kind::Semaphore(2), "semaphore", lock),
        (Kind::Counter, "counter", register),
        (
            Kind::Set,
            "set",
            &[StaleRead, LostWrite, FailedWrite, Phantom, Duplicate],
        ),
        (Kind::FifoQueue, "fifo-queue", queue),
        (Kind::Stack, "stack", queue),
        (Kind::Log, "log", log),
        (Kind::Ledger, "ledger", log),
        (
            Kind::ListAppend,
            "list-append",
            &[
                StaleRead, G0, G1a, G1b, G1c, GSingle, G2Item, LostUpdate, Internal, Phantom,
                Duplicate, Reorder,
            ],
        ),
        (
            Kind::RwRegister,
            "rw-register",
            &[
                StaleRead, G1a, G1b, G1c, GSingle, G2Item, LostUpdate, Internal, Phantom,
            ],
        ),
        (Kind::Bank, "bank", &[TornRead]),
        (Kind::UniqueIds, "unique-ids", &[Duplicate]),
    ]
};

impl Kind {
    /// All kinds.
    pub const ALL: [Kind; KINDS.len()] = {
        let mut all = [Kind::Register; KINDS.len()];
        let mut at = 0;
        while at < all.len() {
            all[at] = KINDS[at].0;
            at += 1;
        }
        all
    };

    fn row(self) -> &'static (Kind, &'static str, &'static [Planted]) {
        let mut rows = KINDS.iter();
        let row = rows.find(|(kind, ..)| discriminant(kind) == discriminant(&self));
        row.expect("the table has all kinds")
    }

    /// Returns the name without its argument.
    pub fn name(self) -> &'static str {
        self.row().1
    }

    /// Returns the violations that can be planted in histories of this kind.
    pub fn plantable(self) -> &'static [Planted] {
        self.row().2
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        match self {
            Kind::Semaphore(permits) => write!(f, "={permits}"),
            _ => Ok(()),
        }
    }
}

impl FromStr for Kind {
    type Err = UnknownKind;

    /// Parses a name, optionally followed by `=PERMITS` for a semaphore.
    fn from_str(text: &str) -> Result<Self, UnknownKind> {
        let (name, argument) = match text.split_once('=') {
            Some((name, argument)) => (name, Some(argument)),
            None => (text, None),
        };
        let found = Kind::ALL.into_iter().find(|kind| kind.name() == name);
        let kind = match (found, argument) {
            (Some(Kind::Semaphore(_)), Some(permits)) => permits
                .parse()
                .ok()
                .filter(|permits| *permits > 0)
                .map(Kind::Semaphore),
            (kind, None) => kind,
            (_, Some(_)) => None,
        };
        kind.ok_or_else(|| {
            let known: Vec<&str> = Kind::ALL.iter().map(|kind| kind.name()).collect();
            UnknownKind {
                name: text.to_owned(),
                known: known.join(", "),
            }
        })
    }
}
