//! Checks ordering keys and transaction ids against a log that a trigger writes. Comparing the
//! strategies would miss a fault that both have.

use hare_seaorm::outbox;
use hare_seaorm_tests::{TestDb, transaction_ids};
use serde_json::{Value as Json, json};

/// A long ordering key keeps this many characters, and ends in a hash.
const KEPT_CHARS: usize = 190;

const LOG: &str = "
    CREATE TABLE change_log (entry jsonb);
    CREATE FUNCTION log_row() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE r every;
    BEGIN
      IF TG_OP = 'DELETE' THEN r := old; ELSE r := new; END IF;
      INSERT INTO change_log VALUES (jsonb_build_object(
        'operation', lower(TG_OP), 'transaction', txid_current(),
        'changes_flag', TG_OP = 'UPDATE' AND old.flag IS DISTINCT FROM new.flag,
        'id', r.id, 'region', r.region, 'number', r.number, 'flag', r.flag, 'uuid', r.uuid,
        'colour', r.colour, 'text', r.text));
      RETURN NULL;
    END $$;
    CREATE TRIGGER log_row AFTER INSERT OR UPDATE OR DELETE ON every
      FOR EACH ROW EXECUTE FUNCTION log_row();
    ALTER TABLE hare_outbox ADD COLUMN written_in bigint DEFAULT txid_current()";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Keys,
    /// Refuses to change `flag`, the column of its ordering key.
    After,
    Both,
    /// With `skip_unchanged`, and the default ordering key.
    CloudEvents,
}

impl Mode {
    /// Returns the ordering key of a logged row, before it is shortened.
    fn ordering_key(self, row: &Json) -> String {
        let join = |columns: &[&str], separator: &str| {
            let texts = columns.iter().map(|column| match &row[*column] {
                Json::Null => None,
                Json::String(text) => Some(text.clone()),
                other => Some(other.to_string()),
            });
            Some(texts.collect::<Option<Vec<_>>>()?.join(separator))
        };
        let templated = match self {
            Self::Keys => join(&["number"], "").map(|number| format!("number:{number}")),
            Self::After => join(&["flag"], "").map(|flag| format!("flag:{flag}")),
            Self::Both => join(&["uuid", "colour", "text", "region"], "/"),
            Self::CloudEvents => None,
        };
        templated
            .unwrap_or_else(|| format!("types.Every:{}", join(&["id", "region"], ":").unwrap()))
    }
}

/// Starts to log each change, and the database transaction of each event.
pub async fn create(t: &TestDb) {
    t.execute(LOG).await;
}

/// Compares `events`, the whole outbox in sequence order, with the log.
pub async fn compare(
    t: &TestDb,
    mode: Mode,
    has_ids: bool,
    events: &[outbox::Model],
) -> Result<(), String> {
    let start = |key: &str| String::from_iter(key.chars().take(KEPT_CHARS));
    let mut expected = Vec::new();
    for row in t.rows("SELECT entry FROM change_log").await {
        let row: Json = row.try_get_by_index(0).unwrap();
        if mode == Mode::After && row["changes_flag"] == true {
            return Err(format!(
                "an update of the ordering key was not refused: {row}"
            ));
        }
        let pk = json!({"id": row["id"], "region": row["region"]});
        let key = start(&mode.ordering_key(&row));
        expected.push(json!([row["transaction"], row["operation"], pk, key]));
    }
    let rows = t
        .rows("SELECT written_in FROM hare_outbox ORDER BY sequence")
        .await;
    let mut transactions = Vec::new();
    for (event, row) in events.iter().zip(rows) {
        let transaction: i64 = row.try_get_by_index(0).unwrap();
        let payload: Json = event.payload.parse().expect("the payload is JSON");
        let change = payload.get("data").unwrap_or(&payload);
        let key = start(event.ordering_key.as_deref().unwrap());
        let found = json!([transaction, change["operation"], change["pk"], key]);
        let Some(index) = expected.iter().position(|logged| *logged == found) else {
            return Err(format!("the event {found} is not in the log: {expected:?}"));
        };
        expected.swap_remove(index);
        transactions.push((event, Some(transaction)));
    }
    if mode != Mode::CloudEvents && !expected.is_empty() {
        return Err(format!("these changes have no event: {expected:?}"));
    }
    transaction_ids::check(has_ids, transactions)
}
