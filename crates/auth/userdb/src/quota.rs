//! Parsing of quotas in the formats of other mail servers.

const KIB: u64 = 1024;

/// Parses a quota into bytes, 0 for unlimited. Accepts a number of `unit`-byte units, a number with a suffix such as
/// `1.5G`, or a Dovecot rule such as `*:storage=10M`. Returns `None` for anything else.
pub(crate) fn quota_bytes_from(text: &str, unit: u64) -> Option<u64> {
    let mut limits = text.split(':');
    let limit = limits.find_map(|limit| match limit.trim().split_once('=')? {
        ("storage", amount) => Some((amount, KIB)),
        ("bytes", amount) => Some((amount, 1)),
        _ => None,
    });
    let (amount, unit) = limit.unwrap_or((text.rsplit(':').next()?, unit));
    let amount = amount.trim();
    let digits = amount.trim_end_matches(|c: char| !c.is_ascii_digit());
    let suffix = amount.strip_prefix(digits)?.trim().to_ascii_lowercase();
    let factor = match suffix.trim_end_matches('b').trim_end_matches('i') {
        "" if suffix.is_empty() => unit,
        "" => 1,
        "k" => KIB,
        "m" => KIB.pow(2),
        "g" => KIB.pow(3),
        "t" => KIB.pow(4),
        _ => return None,
    };
    let (whole, fraction) = digits.split_once(['.', ',']).unwrap_or((digits, ""));
    // What `1,024` and `1.024` mean depends on the locale.
    if fraction.len() == 3 && whole.len() <= 3 && whole != "0" {
        return None;
    }
    let numerator: u128 = format!("{whole}{fraction}").parse().ok()?;
    let denominator = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(numerator.checked_mul(factor.into())?.div_ceil(denominator)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_quota_formats() {
        let check = |text, unit, expected| assert_eq!(quota_bytes_from(text, unit), expected, "{text:?}");
        // PostfixAdmin and mailcow count bytes, iRedMail MB.
        check("1073741824", 1, Some(1 << 30));
        check("1024", 1 << 20, Some(1 << 30));
        check("0", 1 << 20, Some(0));
        check("10M", 1, Some(10 << 20));
        check("2 GB", 1 << 20, Some(2 << 30));
        check("5GiB", 1, Some(5 << 30));
        check("7B", 1 << 20, Some(7));
        check("*:storage=100M", 1, Some(100 << 20));
        check("*:storage=100", 1, Some(100 << 10));
        check("*:bytes=100", 1 << 20, Some(100));
        for text in ["1.5G", "1,5 GB", "1610612736.0", "*:storage=1.5G:messages=10"] {
            check(text, 1, Some(3 << 29));
        }
        for nothing in ["1,024M", "1.2.3G", "", "none", "-1", "*:messages=10", "10X", "99999999999999T"] {
            check(nothing, 1, None);
        }
    }
}
