//! Emails (RFC 8621 §4).

mod commit;
mod compose;
mod create;
mod headers;
mod line_ends;
mod media_type;
mod patch;
mod properties;
mod query;
mod read;
mod set;

use mailstore::emails::ObjectType;

use super::standard;
use crate::call::{Arguments, Call, MethodResult};
pub(super) use commit::{Refusals, send};
pub(super) use headers::{Address, is_field, split_mailbox};
pub(super) use line_ends::has_stray_return;
pub(crate) use query::SORTS;
pub(super) use query::{all, parse_filter, query, query_changes};
pub(super) use read::{Source, get, parse};
pub(super) use set::{Outcome, Records, copy, import, set};

pub(super) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    Ok(standard::changes(call, ObjectType::Email, arguments).await?.0)
}

/// Returns a keyword in lower case, if it is valid (RFC 8621 §4.1.1).
fn keyword(text: &str) -> Option<String> {
    let is_valid = |byte: u8| byte.is_ascii_graphic() && !b"(){]%*\"\\".contains(&byte);
    ((1..=255).contains(&text.len()) && text.bytes().all(is_valid)).then(|| text.to_ascii_lowercase())
}
