//! Every model: the checkers against the definition, on small histories that are often wrong, and on
//! larger ones with planted violations.

#[path = "../cases/mod.rs"]
mod cases;
#[path = "../../../judge/src/linearizability/tests/definition.rs"]
mod definition;
mod long;
#[path = "../notation/mod.rs"]
mod notation;
mod objects;
mod spoil;
mod weak;

use checker::history::Operation;
use checker::model::Model;
