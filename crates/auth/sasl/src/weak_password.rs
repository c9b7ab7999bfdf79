//! Detects easily guessed passwords (RFC 9051 §11.7).

use mailstore::address::Address;

/// Common English and French passwords that attackers try on every account.
const COMMON: &[&str] = &[
    "000000",
    "111111",
    "123123",
    "123321",
    "123456",
    "1q2w3e4r",
    "1qaz2wsx",
    "654321",
    "abc",
    "admin",
    "asdfgh",
    "asdfghjkl",
    "automne",
    "autumn",
    "azerty",
    "azertyuiop",
    "bienvenue",
    "bonjour",
    "changeme",
    "chouchou",
    "doudou",
    "dragon",
    "football",
    "guest",
    "hiver",
    "iloveyou",
    "jetaime",
    "letmein",
    "login",
    "loulou",
    "marseille",
    "master",
    "monkey",
    "motdepasse",
    "p@ssw0rd",
    "pass",
    "passw0rd",
    "password",
    "princess",
    "printemps",
    "q1w2e3r4",
    "qwerty",
    "qwertyuiop",
    "qwertz",
    "secret",
    "soleil",
    "spring",
    "summer",
    "sunshine",
    "test",
    "user",
    "welcome",
    "winter",
];

/// Maximum length of a suffix of digits and punctuation, as in `Summer2026!`.
const SUFFIX_BYTES_MAX: usize = 5;

/// Returns whether password spraying would find this password: it is a common one, or the account's address or a part
/// of it, in any case and with at most a short suffix.
#[must_use]
pub fn is_weak(password: &str, address: Option<&Address>) -> bool {
    let names = address.into_iter().flat_map(|address| {
        let parts = address.as_str().split(['@', '.']);
        parts.chain([address.local_part(), address.as_str()])
    });
    COMMON.iter().copied().chain(names).any(|word| {
        password.split_at_checked(word.len()).is_some_and(|(start, added)| {
            start.eq_ignore_ascii_case(word)
                && added.len() <= SUFFIX_BYTES_MAX
                && !added.contains(char::is_alphabetic)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_passwords_and_account_names_are_weak() {
        let address = Address::parse("jo.doe@mail.example.org").expect("an address");
        for (password, expected) in [
            ("password", true),
            ("PassW0rd1!", true),
            ("Summer2026!", true),
            ("1234567890", true),
            ("azertyuiop", true),
            ("Soleil123", true),
            ("jo.doe", true),
            ("Doe1", true),
            ("example#99", true),
            ("jo.doe@mail.example.org", true),
            ("summer-2026-rain", false),
            ("secret1234567", false),
            ("correct horse", false),
            ("joe", false),
            ("pässword", false),
        ] {
            assert_eq!(is_weak(password, Some(&address)), expected, "{password}");
        }
        assert!(is_weak("secret", None) && !is_weak("jo.doe", None));
    }
}
