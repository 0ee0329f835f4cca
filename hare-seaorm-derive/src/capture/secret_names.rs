//! Guesses from a name whether a column holds a secret.

use std::iter::successors;

use quote::ToTokens;
use syn::Type;

/// The endings of names that suggest a secret, in lower case and without separators.
const SECRET_ENDINGS: &str = "\
    accesskey accesstokens activationcode activationkey apikey apikeys authcode authkey \
    authorizationcode authtokens backupcode backupcodes ciphertext codeverifier connectionstring \
    credential credentials cvc cvv encrypted encryptionkey hmackey invitationcode invitationkey \
    invitecode invitekey jwt logincode masterkey mfacode otp otpcode otpkey otpseed passcode \
    passhash passphrase passwd password pinhash pkceverifier privatekey pwd pwhash recoverycode \
    recoverycodes recoverykey refreshtokens resetcode resetkey secret secretanswer secretkey \
    secrets securityanswer seedphrase sessionkey signingkey smtppass token userpass \
    verificationcode";

/// Names that suggest a secret only as a whole, unlike `cache_key_hash`.
const SECRET_NAMES: &str = "codedigest codehash hashedcode hashedkey keydigest keyhash";

/// Names that suggest a secret in a table of secrets, such as `api_tokens`, but not in `settings`.
const NAMES_IN_SECRET_TABLES: &str = "code digest hash hashedvalue key value valuehash";

/// Names that suggest the value of a cookie in a table of sessions. Elsewhere, `session_id` is
/// usually a foreign key.
const NAMES_IN_SESSION_TABLES: &str = "key sessid sessionid sid";

/// The words that can follow an ending, as in `password_hash`.
const STORED_FORMS: &str = "\
    base bcrypt blob confirmation current data digest enc hash hashed hashes hex json new old \
    pem plain plaintext salt sealed sha value verifier";

/// The purposes of tokens that coordinate writers and grant no access, as in `lease_token`.
const COORDINATION_WORDS: &[&str] = &[
    "concurrency",
    "fence",
    "fencing",
    "idempotency",
    "lease",
    "lock",
    "version",
];

/// Returns true if a field or column called `name`, of the type `ty`, probably holds a credential.
/// `table` is empty if its name is unknown, as in SeaORM's expanded format.
pub(super) fn looks_secret(table: &str, name: &str, ty: &Type) -> bool {
    let ty = ty.to_token_stream().to_string();
    let is = |wanted| ty.split([' ', '<', '>', ':']).any(|word| word == wanted);
    // On MySQL, a generated entity has `i8` for a flag.
    let is_flag_or_float = ["bool", "i8", "f32", "f64"].into_iter().any(is);
    let is_harmless = is_flag_or_float || (is("Uuid") && is_coordination_token(name));
    let is_number = ["i16", "i32", "i64", "u32", "u64", "Decimal"]
        .into_iter()
        .any(is);
    let is_secret_of_table = match letters(name).as_str() {
        // Most session stores use the cookie's value as the primary key.
        "id" => is("String") && ["session", "sessions"].contains(&letters(table).as_str()),
        name => (name == "code" || !is_number) && has_word(secret_names_in(table), name),
    };
    (suggests_secret(name) || is_secret_of_table) && !is_harmless
}

/// Returns the names that suggest a secret only because of what `table` stores.
fn secret_names_in(table: &str) -> &'static str {
    let table = letters(table);
    let row = table.strip_suffix('s').unwrap_or(&table);
    let others = ["invitation", "invite"];
    if row.ends_with("session") {
        NAMES_IN_SESSION_TABLES
    } else if (SECRET_ENDINGS.split_whitespace().chain(others)).any(|it| row.ends_with(it)) {
        NAMES_IN_SECRET_TABLES
    } else {
        ""
    }
}

/// Returns the letters of `name`, in lower case.
fn letters(name: &str) -> String {
    let mut name = name.to_ascii_lowercase();
    name.retain(|letter| letter.is_ascii_alphabetic());
    name
}

fn has_word(words: &str, wanted: &str) -> bool {
    words.split_whitespace().any(|word| word == wanted)
}

fn suggests_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    // A flag or a rate, whatever its type is.
    if name.starts_with("is_") || name.starts_with("has_") || name.ends_with("_per_token") {
        return false;
    }
    let name = letters(&name);
    let mut stems = successors(Some(name.as_str()), |&stem| {
        STORED_FORMS
            .split_whitespace()
            .find_map(|form| stem.strip_suffix(form))
    });
    let endings = || SECRET_ENDINGS.split_whitespace();
    has_word(SECRET_NAMES, &name)
        || stems.any(|stem| endings().any(|ending| stem.ends_with(ending)))
}

/// Returns true if a UUID in the field or column `name` only coordinates writers. Other UUIDs, such
/// as a `reset_token`, can be secrets.
fn is_coordination_token(name: &str) -> bool {
    // Compare the whole last word, because `unlock_token` and `lease_access_token` grant access.
    name.strip_suffix("_token").is_some_and(|purpose| {
        let mut words = purpose.rsplit('_').peekable();
        words.next_if(|word| matches!(*word, "owner" | "holder"));
        words
            .next()
            .is_some_and(|word| COORDINATION_WORDS.contains(&word))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_name_decides_whether_it_suggests_a_secret() {
        for name in [
            "password",
            "PasswordHash",
            "api_secret",
            "API_KEY",
            "reset_token_digest",
            "credentials_encrypted",
            "credentials_json_enc",
            "pkce_verifier",
            "private_key_pem",
            "token_sha256",
            "password_reset_code",
            "pw_hash",
            "key_hash",
            "email_change_token_new",
            "secret_key_base",
            "refresh_tokens",
            "invite_key",
            "invitation_code",
            "code_hash",
        ] {
            assert!(suggests_secret(name), "{name}");
        }
        for name in [
            "password_changed_at",
            "api_key_id",
            "credential_id",
            "is_encrypted",
            "secretary",
            "tokens",
            "file_hash",
            "verifier",
            "key",
            "token_count",
            "token_threshold",
            "price_per_token",
            "cache_key_hash",
            "zip_code_hash",
        ] {
            assert!(!suggests_secret(name), "{name}");
        }
        let flag: Type = syn::parse_quote!(Option<i8>);
        assert!(!looks_secret("user", "must_change_password", &flag));
    }

    #[test]
    fn a_general_name_suggests_a_secret_only_in_a_table_of_secrets() {
        for (table, name, ty, is_secret) in [
            ("authtoken_token", "key", "String", true),
            ("ApiKeys", "value", "Vec<u8>", true),
            ("invites", "code", "Option<String>", true),
            ("otps", "code", "i32", true),
            ("sessions", "session_id", "String", true),
            ("SPRING_SESSION", "SESSION_ID", "Uuid", true),
            ("session", "id", "String", true),
            ("settings", "key", "String", false),
            ("token_settings", "key", "String", false),
            ("", "key", "String", false),
            ("tokens", "id", "String", false),
            ("tokens", "value", "Decimal", false),
            ("page_views", "session_id", "String", false),
            ("training_sessions", "session_id", "i64", false),
            ("chat_sessions", "id", "String", false),
            ("sessions", "id", "Uuid", false),
        ] {
            let ty = syn::parse_str(ty).unwrap();
            assert_eq!(looks_secret(table, name, &ty), is_secret, "{table}.{name}");
        }
    }

    #[test]
    fn a_token_that_grants_access_is_no_coordination_token() {
        for name in [
            "lease_token",
            "job_lock_token",
            "lease_owner_token",
            "lock_holder_token",
        ] {
            assert!(is_coordination_token(name), "{name}");
        }
        for name in [
            "token",
            "reset_token",
            "unlock_token",
            "lease_secret",
            "lease_access_token",
            "lock_reset_owner_token",
            "owner_token",
        ] {
            assert!(!is_coordination_token(name), "{name}");
        }
    }
}
