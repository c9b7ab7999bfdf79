//! Reads the values of a row as text, whatever their column types. Fractions are cut off.

use std::net::IpAddr;

use sqlx::mysql::MySqlRow;
use sqlx::postgres::{PgRow, PgTypeKind};
use sqlx::sqlite::SqliteRow;
use sqlx::{Column, Row as _, TypeInfo};

/// Column names in lower case, with their values.
pub(super) type Row = Vec<(String, Value)>;

pub(super) enum Value {
    Null,
    Text(String),
    Unsupported,
}

pub(super) fn convert<R: sqlx::Row>(row: &R, value: fn(&R, usize) -> Value) -> Row {
    let columns = row.columns().iter();
    columns.map(|column| (column.name().to_ascii_lowercase(), value(row, column.ordinal()))).collect()
}

pub(super) fn of_postgres(row: &PgRow, column: usize) -> Value {
    let kind = row.column(column).type_info();
    decode(row.try_get_unchecked(column), |bytes| match kind.name() {
        "BOOL" => bytes.first().map(u8::to_string),
        "INT2" | "INT4" | "INT8" => {
            row.try_get_unchecked::<i64, _>(column).ok().map(|number| number.to_string())
        }
        "FLOAT4" => row.try_get::<f32, _>(column).ok().map(|number| number.trunc().to_string()),
        "FLOAT8" => row.try_get::<f64, _>(column).ok().map(|number| number.trunc().to_string()),
        "NUMERIC" => postgres_numeric(bytes),
        "INET" | "CIDR" => postgres_network(bytes),
        "BYTEA" | "UUID" | "\"CHAR\"" => Some(text(bytes)),
        "CHAR" => Some(text(bytes.trim_ascii_end())),
        _ => match kind.kind() {
            PgTypeKind::Enum(_) => Some(text(bytes)),
            PgTypeKind::Array(_) => {
                let items: Vec<Option<String>> = row.try_get(column).ok()?;
                Some(items.into_iter().flatten().collect::<Vec<_>>().join(","))
            }
            _ => row.try_get(column).ok(),
        },
    })
}

pub(super) fn of_mysql(row: &MySqlRow, column: usize) -> Value {
    decode(row.try_get_unchecked(column), |bytes| match row.column(column).type_info().name() {
        "DECIMAL" => bytes.split(|byte| *byte == b'.').next().map(text),
        "FLOAT" | "DOUBLE" => row.try_get::<f64, _>(column).ok().map(|number| number.trunc().to_string()),
        "DATE" | "DATETIME" | "TIME" | "TIMESTAMP" => None,
        _ => {
            let unsigned = row.try_get::<u64, _>(column).map(i128::from);
            let number = unsigned.or_else(|_| row.try_get::<i64, _>(column).map(i128::from));
            Some(number.map_or_else(|_| text(bytes), |number| number.to_string()))
        }
    })
}

/// SQLite converts any value to text.
pub(super) fn of_sqlite(row: &SqliteRow, column: usize) -> Value {
    decode(row.try_get_unchecked(column), |bytes| Some(text(bytes)))
}

fn decode(raw: Result<Option<Vec<u8>>, sqlx::Error>, read: impl FnOnce(&[u8]) -> Option<String>) -> Value {
    match raw {
        Ok(None) => Value::Null,
        Ok(Some(bytes)) => read(&bytes).map_or(Value::Unsupported, Value::Text),
        Err(_) => Value::Unsupported,
    }
}

/// Bytes that are not UTF-8 are escaped, so that different binary IDs stay different.
fn text(bytes: &[u8]) -> String {
    std::str::from_utf8(bytes).map_or_else(|_| bytes.escape_ascii().to_string(), str::to_owned)
}

/// Reads 16-bit words: the number of digits, the weight of the first, the sign, the scale, and the digits in base 10,000.
fn postgres_numeric(bytes: &[u8]) -> Option<String> {
    let words: Vec<i16> = bytes.as_chunks().0.iter().copied().map(i16::from_be_bytes).collect();
    let [_, weight, sign @ (0 | 0x4000), _, digits @ ..] = &words[..] else {
        return None;
    };
    let mut whole = (0..=*weight).zip(digits.iter().chain(std::iter::repeat(&0)));
    let number = whole
        .try_fold(0_i128, |number, (_, digit)| number.checked_mul(10_000)?.checked_add((*digit).into()))?;
    Some(if *sign == 0 { number } else { -number }.to_string())
}

/// Reads the family, the prefix length, a flag, the size and the address.
fn postgres_network(bytes: &[u8]) -> Option<String> {
    let [_, prefix, _, _, address @ ..] = bytes else {
        return None;
    };
    let version_4 = <[u8; 4]>::try_from(address).map(IpAddr::from);
    let address = version_4.or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from)).ok()?;
    Some(format!("{address}/{prefix}"))
}
