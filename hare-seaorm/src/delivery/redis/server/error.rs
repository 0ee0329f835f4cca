//! Classifies Redis errors as a failure of one command or as an outage.

use redis::RedisError;

use crate::delivery::DeliveryError;

/// Error codes for which the command is not at fault. The server temporarily rejects all commands
/// or all writes, requires authentication, or is a cluster node that does not have the key.
const UNAVAILABLE_CODES: [&str; 12] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
];

/// The reason why a command has no result. The message contains no password or command arguments.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub(crate) enum CommandError {
    /// Becomes [`DeliveryError::failed`], which counts as an attempt.
    Failed(String),
    /// The command was sent and can still be executed. Becomes [`DeliveryError::failed`].
    Unanswered(String),
    /// Becomes [`DeliveryError::unavailable`], which does not count as an attempt.
    Unavailable(String),
}

impl CommandError {
    /// Classifies an error reply from the server. Returns `None` for any other error, such as an
    /// I/O error.
    fn from_reply(error: &RedisError) -> Option<Self> {
        let code = error.code()?;
        // Keep the payload out of the message by cutting the details off at ", with args". After
        // these words, the reply to an unknown command quotes the command's arguments, which
        // include the payload.
        let details = error.detail().unwrap_or_default();
        let details = details.split(", with args").next().unwrap_or_default();
        let hint = match code {
            "ASK" | "MOVED" => {
                ": the server is a cluster node, so pass a `ClusterConnection` to the delivery"
            }
            "READONLY" => {
                " (if this persists after a failover, create the delivery from a URL that follows \
                 the primary, such as `redis+sentinel://`, instead of from a connection)"
            }
            _ => "",
        };
        let summary = format!("Redis returned an error: {code} {details}");
        let text = format!("{}{hint}", summary.trim_end());
        if UNAVAILABLE_CODES.contains(&code) {
            Some(Self::Unavailable(text))
        } else {
            Some(Self::Failed(text))
        }
    }

    /// Converts an error from connecting. The result is always `Unavailable`, even for a wrong
    /// password, because no command is at fault.
    pub(super) fn from_connect_error(error: &RedisError) -> Self {
        let cause =
            Self::from_reply(error).map_or_else(|| error.to_string(), |reply| reply.to_string());
        Self::Unavailable(format!("the connection to Redis failed: {cause}"))
    }

    /// Converts an error from sending a command. Anything other than an error reply counts as a
    /// lost connection.
    pub(super) fn from_send_error(error: &RedisError) -> Self {
        Self::from_reply(error).unwrap_or_else(|| {
            Self::Unavailable(format!("the connection to Redis was lost: {error}"))
        })
    }
}

impl From<CommandError> for DeliveryError {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::Unavailable(_) => Self::unavailable(error),
            CommandError::Failed(_) => Self::failed(error),
            CommandError::Unanswered(reason) => {
                Self::failed(format!("{reason} (see `delivery_timeout`)"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use redis::Value;

    use super::*;

    #[test]
    fn server_errors_are_classified_as_unavailable() {
        for (reply, is_unavailable) in [
            ("BUSY Redis is busy running a script.", true),
            ("MOVED 3999 127.0.0.1:6381", true),
            ("MASTERDOWN Link with MASTER is down", true),
            ("MISCONF Redis is configured to save RDB snapshots", true),
            ("NOAUTH Authentication required.", true),
            ("NOREPLICAS Not enough good replicas to write.", true),
            (
                "TRYAGAIN Multiple keys request during rehashing of slot",
                true,
            ),
            ("ERR unknown command", false),
            (
                "NOPERM this user has no permissions to access one of the keys",
                false,
            ),
            (
                "WRONGTYPE Operation against a key holding the wrong kind of value",
                false,
            ),
        ] {
            let parsed = redis::parse_redis_value(format!("-{reply}\r\n").as_bytes());
            let error = parsed.and_then(Value::extract_error).unwrap_err();
            let classified = DeliveryError::from(CommandError::from_reply(&error).unwrap());
            assert_eq!(classified.is_unavailable(), is_unavailable, "{classified}");
        }
    }
}
