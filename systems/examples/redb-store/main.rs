//! redb as a store for shakedown: one JSON request on each line of the input, and one response on each line of the output.

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use serde_json::{Value, json};
use std::error::Error;

const TABLE: TableDefinition<i64, String> = TableDefinition::new("values");
type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn get(table: &impl ReadableTable<i64, String>, key: i64) -> Result<Value> {
    let text = table.get(key)?.map_or("null".into(), |text| text.value());
    Ok(serde_json::from_str(&text)?)
}

fn update(db: &Database, key: i64, change: impl FnOnce(Value) -> Value) -> Result<Value> {
    let transaction = db.begin_write()?;
    let mut table = transaction.open_table(TABLE)?;
    table.insert(key, change(get(&table, key)?).to_string())?;
    drop(table);
    transaction.commit()?;
    Ok(Value::Null)
}

// An error ends the program, so the outcome of its request stays unknown.
fn main() -> Result<()> {
    let mut db = Database::create(std::env::args().nth(1).ok_or("usage: redb-store FILE")?)?;
    update(&db, -1, |_| json!("creates the table"))?;
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let key = request["key"].as_i64().unwrap_or_default();
        let value = request["value"].clone();
        let result = match request["f"].as_str().unwrap_or_default() {
            "read" | "list" => get(&db.begin_read()?.open_table(TABLE)?, key)?,
            "write" => update(&db, key, |_| value)?,
            "append" => update(&db, key, |list| {
                let elements = list.as_array().into_iter().flatten().cloned();
                elements.chain([value]).collect()
            })?,
            "check" => db.check_integrity()?.into(),
            _ => Value::Null,
        };
        let response = json!({"id": request["id"], "type": "ok", "value": result});
        println!("{response}");
    }
    Ok(())
}
