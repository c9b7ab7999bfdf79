//! Tells passwords from the other things that a password field holds: lock markers and hashes.

/// An argon2id hash that matches no password, because its digest is all zeros.
pub const LOCKED_HASH: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// What shadow(5), databases, spreadsheets and administrators write in place of a password, without [`LOCK_SIGNS`].
const MARKERS: &str = "x - np lk locked disabled nologin null (null) <null> [null] \\n nil none nan n/a \
                       0 false falsch faux #n/a #nv #n/d #name? #nom? #ref #bezug #value #wert #valeur #div/0 #num #zahl #null";
/// The markers that a SCRAM verifier is tested for. Each costs a key derivation, so not all spellings can be.
pub(crate) const COMMON_MARKERS: &str =
    "* ! !! x *LK* *NP* NULL null \\N None 0 FALSE #N/A - locked disabled";
/// What Solaris and FreeBSD put before a locked hash. Other systems use [`LOCK_SIGNS`].
const LOCK_PREFIXES: [&str; 3] = ["*LK*", "*AL*", "*LOCKED*"];
const LOCK_SIGNS: [char; 2] = ['!', '*'];
/// Spreadsheets put an apostrophe before text, and SQL dumps quote it.
const QUOTES: [char; 2] = ['\'', '"'];

/// Returns whether a value that is given as a new password is certainly none: a lock marker, or a hash that names its
/// scheme. `x` passes, because scripts use it for throwaway accounts.
pub fn is_marker_or_hash(text: &str) -> bool {
    let bare = text.trim().trim_matches(QUOTES);
    // A password may start like a hash by chance, as `$money$1` does.
    let is_encoded = |c: char| c.is_ascii_alphanumeric() || "$./+=,:{}-_*\\".contains(c);
    (is_lock_marker(text, "PLAIN") && text != "x")
        || super::PasswordHash::parse(bare).is_ok()
        || (is_tagged_hash(bare) && bare.len() >= 32 && bare.chars().all(is_encoded))
}

/// Returns whether a password field says that the user has no usable password, as `*`, `NULL` and `!$6$...` do.
///
/// `scheme` applies unless the field names its own. A field with the prefix `{PLAIN}` is always a password.
pub fn is_lock_marker(field: &str, scheme: &str) -> bool {
    let field = field.trim().trim_matches(QUOTES);
    let (scheme, value) = match named_scheme(field) {
        Some((scheme, _)) if is_plaintext_scheme(scheme) => return false,
        Some(named) => named,
        None => (scheme, field),
    };
    let rest = value.trim_matches(LOCK_SIGNS);
    // Django writes `!` and 40 random characters.
    let is_filler = rest.is_empty() || (rest.len() == 40 && rest.chars().all(|c| c.is_ascii_alphanumeric()));
    let is_hash = !is_plaintext_scheme(scheme) || is_tagged_hash(rest) || looks_like_digest(rest);
    field.is_empty()
        || is_spreadsheet_damage(rest)
        || MARKERS.split(' ').any(|marker| rest.eq_ignore_ascii_case(marker))
        || LOCK_PREFIXES.iter().any(|prefix| value.starts_with(prefix))
        || (value.starts_with(LOCK_SIGNS) && (is_filler || is_hash) && !is_tagged_hash(value))
}

/// Returns whether a value starts like a hash of Dovecot or crypt(3): `{SSHA}...` or `$6$...`.
pub fn has_scheme_prefix(text: &str) -> bool {
    let numbered = text.strip_prefix('$').and_then(|text| text.split_once('$'));
    named_scheme(text).is_some() || numbered.is_some_and(|(name, _)| is_scheme_name(name))
}

/// Returns whether a value names its hash function, in a supported form or in that of Django, MySQL or PostgreSQL.
pub fn is_tagged_hash(text: &str) -> bool {
    const FUNCTIONS: [&str; 7] = ["argon2", "bcrypt", "md5", "pbkdf2", "scram-", "scrypt", "sha"];
    let text = text.trim_matches(QUOTES);
    let is_hex_after = |prefix: &str| text.strip_prefix(prefix).is_some_and(is_hex_digest);
    let names_function = FUNCTIONS
        .iter()
        .any(|name| text.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name)));
    has_scheme_prefix(text)
        || ["*", "md5", "\\x"].into_iter().any(is_hex_after)
        || (names_function && text.len() > 32 && text.matches('$').count() >= 2)
}

/// Returns whether a value has the form of a digest in hex or padded base64. A generated password may have it too.
pub fn looks_like_digest(text: &str) -> bool {
    let text = text.trim_matches(QUOTES);
    let unsalted = text.split(':').next().unwrap_or(text);
    let is_base64 = text.len() >= 24 && text.len().is_multiple_of(4) && text.ends_with('=');
    is_hex_digest(unsalted.trim_start_matches("0x")) || (is_base64 && super::value::base64(text).is_ok())
}

/// Returns whether a value has the form of a DES hash of crypt(3), locked or not. Some passwords have it too.
pub fn looks_like_des_hash(text: &str) -> bool {
    let text = text.trim_matches(QUOTES).trim_start_matches(LOCK_SIGNS);
    // The last character holds only four bits.
    super::crypt::Crypt::parse_des(text).is_ok() && text.ends_with(|last| ".26AEIMQUYcgkosw".contains(last))
}

/// Returns whether a spreadsheet has replaced the value, with an error such as `Err:510` or a rounded number such as `1.23457E+11`.
fn is_spreadsheet_damage(text: &str) -> bool {
    let has_digits =
        |text: &str, count| text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_rounded = text.split_once("E+").is_some_and(|(mantissa, exponent)| {
        has_digits(exponent, 2)
            && mantissa.replace(',', ".").parse::<f64>().is_ok_and(|number| (1.0..10.0).contains(&number))
    });
    is_rounded || text.strip_prefix("Err:5").is_some_and(|code| has_digits(code, 2))
}

fn is_hex_digest(text: &str) -> bool {
    matches!(text.len(), 32 | 40 | 56 | 64 | 96 | 128) && text.chars().all(|digit| digit.is_ascii_hexdigit())
}

fn named_scheme(text: &str) -> Option<(&str, &str)> {
    let named = text.strip_prefix('{')?.split_once('}');
    named.filter(|(name, _)| is_scheme_name(name))
}

fn is_scheme_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| "-._".contains(c) || c.is_alphanumeric())
}

/// Returns whether a scheme stores the password itself.
pub fn is_plaintext_scheme(name: &str) -> bool {
    ["PLAIN", "CLEAR", "CLEARTEXT"].iter().any(|plain| name.eq_ignore_ascii_case(plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_lock_under_every_scheme() {
        let markers = "* ! !! !* ******** x NULL null \\N #N/A #NV #REF! #WERT! FALSE 0 *LK* *NP* *LOCKED*$6$a$b !$6$a$b !!$y$a$b !{SSHA}abc \
                       !{PLAIN}secret {CRYPT}* {CRYPT}!$6$a$b !5f4dcc3b5aa765d61d8327deb882cf99 '* '!$6$a$b 'NULL' \"!\" ''";
        for marker in markers.split(' ') {
            assert!(is_lock_marker(marker, "PLAIN") && is_lock_marker(marker, "CRYPT"), "{marker}");
        }
        assert!(is_lock_marker("!ab4Tjsm4jt25g", "CRYPT"));
    }

    #[test]
    fn passwords_are_neither_markers_nor_hashes() {
        for password in ["!Summer2026", "*star*", "nullify", "pa$$word", "shark$$1", "a=b=", "'tis"] {
            assert!(!is_marker_or_hash(password), "{password}");
            assert!(!is_lock_marker(password, "PLAIN"), "{password}");
            assert!(!is_tagged_hash(password) && !looks_like_digest(password), "{password}");
        }
        assert!(!is_lock_marker("{PLAIN}*", "CRYPT"));
    }

    #[test]
    fn hashes_of_other_software_are_recognized() {
        for hash in [
            "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19",
            "pbkdf2_sha256$600000$salt$0123456789abcdef",
            "{PBKDF2_SHA256}AAAA",
            "'$6$salt$hash",
        ] {
            assert!(is_tagged_hash(hash) && !is_lock_marker(hash, "PLAIN"), "{hash}");
        }
    }
}
