//! Tests the checkers of every model against the definitions, on small randomly corrupted histories and on larger ones
//! with planted violations.

mod corrupt;
#[path = "../../../src/checks/linearizability/tests/definition.rs"]
mod definition;
mod long;
mod objects;
mod weak;

use checker::history::Operation;
use checker::model::Model;
