//! Inspects bound values.

use sea_orm::Value;

/// Returns the number in `value`, or `None` if its type is not an integer type. The inner option is
/// `None` for NULL.
pub(crate) fn as_integer(value: &Value) -> Option<Option<i128>> {
    Some(match *value {
        Value::TinyInt(number) => number.map(i128::from),
        Value::SmallInt(number) => number.map(i128::from),
        Value::Int(number) => number.map(i128::from),
        Value::BigInt(number) => number.map(i128::from),
        Value::TinyUnsigned(number) => number.map(i128::from),
        Value::SmallUnsigned(number) => number.map(i128::from),
        Value::Unsigned(number) => number.map(i128::from),
        Value::BigUnsigned(number) => number.map(i128::from),
        _ => return None,
    })
}
