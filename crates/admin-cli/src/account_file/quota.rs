//! Parses quotas in the formats of other servers.

use mailstore::account::QuotaLimits;

use super::LineError;
use super::value::decimal;
use crate::arguments::size::parse_size;

/// Dovecot's default unit for `storage` in a rule, in bytes.
const RULE_UNIT: u64 = 1024;

/// Parses a quota: a size or a Dovecot rule. Empty means the configured default; 0 and -1 mean unlimited, as in other
/// servers. A bare number is multiplied by `unit`.
pub(super) fn limits(text: &str, unit: Option<u64>) -> Result<Option<QuotaLimits>, LineError> {
    if text.is_empty() {
        return Ok(None);
    }
    if let Some((mailbox, rule)) = text.split_once(':') {
        if mailbox != "*" {
            return Err(LineError::Quota);
        }
        return rule_limits(rule).map(Some).ok_or(LineError::Quota);
    }
    let is_unlimited = ["none", "unlimited", "-1", "-1.0"].iter().any(|word| text.eq_ignore_ascii_case(word));
    let storage_bytes = if is_unlimited { None } else { size(text, unit)? };
    Ok(Some(QuotaLimits { storage_bytes, ..QuotaLimits::default() }))
}

/// Parses a size; zero means unlimited. As in Dovecot, `GB` is a power of 1024 like `G` and `GiB`.
fn size(text: &str, unit: Option<u64>) -> Result<Option<u64>, LineError> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let suffix = text.strip_prefix(number).unwrap_or_default();
    let (numerator, denominator) = decimal(number.trim_end()).ok_or(LineError::Quota)?;
    let unit = match suffix {
        "" if numerator == 0 => return Ok(None),
        "" => unit.ok_or(LineError::QuotaUnit)?,
        _ => {
            let letter = suffix.strip_suffix(['B', 'b']).filter(|letter| letter.len() == 1);
            parse_size(&format!("1{}", letter.unwrap_or(suffix))).ok_or(LineError::Quota)?
        }
    };
    let bytes = numerator.checked_mul(unit.into()).ok_or(LineError::Quota)?;
    let bytes = u64::try_from(bytes.div_ceil(denominator)).map_err(|_| LineError::Quota)?;
    Ok((bytes > 0).then_some(bytes))
}

/// Parses the part of a rule after the mailbox: `storage=1G:messages=1000`. Zero means unlimited.
fn rule_limits(rule: &str) -> Option<QuotaLimits> {
    let mut limits = QuotaLimits::default();
    for part in rule.split(':') {
        let (resource, value) = part.split_once('=')?;
        let number = value.parse::<u64>().ok();
        match resource {
            "storage" => limits.storage_bytes = size(value, Some(RULE_UNIT)).ok()?,
            "bytes" => limits.storage_bytes = size(value, Some(1)).ok()?,
            "messages" => limits.messages = Some(number?).filter(|limit| *limit > 0),
            _ => return None,
        }
    }
    Some(limits)
}
