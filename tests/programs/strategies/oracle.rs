//! Checks ordering keys and transaction ids against a log that a trigger writes. Comparing the
//! strategies would miss a fault that both have.

use hare_seaorm::outbox;
use hare_seaorm_tests::{TestDb, transaction_ids};
use serde_json::{Value as Json, json};

/// A long ordering key keeps this many characters, and ends in a hash.
const KEPT_CHARS: usize = 190;

/// `*=` compares the bytes of two rows, so it is stricter than the library. `jsonb` is less strict.
const LOG: &str = "
    CREATE TABLE change_log (entry jsonb);
    CREATE FUNCTION log_row() RETURNS trigger LANGUAGE plpgsql AS $$
    DECLARE r every; compared every;
    BEGIN
      IF TG_OP = 'DELETE' THEN r := old; ELSE r := new; END IF;
      compared := r; compared.number := old.number; compared.unsigned := old.unsigned;
      INSERT INTO change_log VALUES (jsonb_build_object(
        'operation', lower(TG_OP), 'transaction', txid_current(),
        'changes_flag', TG_OP = 'UPDATE' AND old.flag IS DISTINCT FROM new.flag,
        'changes_unsigned', TG_OP = 'UPDATE' AND old.unsigned IS DISTINCT FROM new.unsigned,
        'is_ignored', TG_OP = 'UPDATE' AND compared *= old,
        'may_be_ignored', TG_OP = 'UPDATE' AND to_jsonb(compared) = to_jsonb(old),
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
    /// With `skip_unchanged(ignore(number))`, `ignore(unsigned)` and the default ordering key.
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

/// Compares `events`, the whole outbox in sequence order, with the log. Returns the number of
/// updates that changed `unsigned` and rightly have no event.
pub async fn compare(
    t: &TestDb,
    mode: Mode,
    has_ids: bool,
    events: &[outbox::Model],
) -> Result<usize, String> {
    let start = |key: &str| String::from_iter(key.chars().take(KEPT_CHARS));
    let (mut required, mut optional, mut ignored) = (Vec::new(), Vec::new(), 0);
    for row in t.rows("SELECT entry FROM change_log").await {
        let row: Json = row.try_get_by_index(0).unwrap();
        if mode == Mode::After && row["changes_flag"] == true {
            return Err(format!(
                "an update of the ordering key was not refused: {row}"
            ));
        }
        let pk = json!({"id": row["id"], "region": row["region"]});
        let key = start(&mode.ordering_key(&row));
        let change = json!([row["transaction"], row["operation"], pk, key]);
        if mode != Mode::CloudEvents || row["may_be_ignored"] == false {
            required.push(change);
        } else if row["is_ignored"] == false {
            optional.push(change);
        } else if row["changes_unsigned"] == true {
            ignored += 1;
        }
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
        let is_logged = [&mut required, &mut optional].into_iter().any(|changes| {
            let index = changes.iter().position(|logged| *logged == found);
            index.map(|index| changes.swap_remove(index)).is_some()
        });
        if !is_logged {
            return Err(format!(
                "the event {found} is not among the changes {required:?}"
            ));
        }
        transactions.push((event, Some(transaction)));
    }
    if !required.is_empty() {
        return Err(format!("these changes have no event: {required:?}"));
    }
    transaction_ids::check(has_ids, transactions)?;
    Ok(ignored)
}
