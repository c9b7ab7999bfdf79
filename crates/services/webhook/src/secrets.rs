//! The signing secrets.

use aws_lc_rs::hmac;
use base64::prelude::{BASE64_STANDARD, Engine as _};

/// Marks a secret in the format of Standard Webhooks.
const PREFIX: &str = "whsec_";
/// The sizes of a key that the standard allows, in bytes.
const KEY_BYTES: std::ops::RangeInclusive<usize> = 24..=64;

/// One secret, or two during a rotation.
#[derive(Clone)]
pub struct Secrets(Vec<hmac::Key>);

impl Secrets {
    /// Parses a file with one secret on each line: base64, with or without the prefix `whsec_`.
    ///
    /// # Errors
    /// What is wrong with the file, without any of its text.
    pub fn parse(file: &[u8]) -> Result<Self, String> {
        let text = text_encoding::decode(file).map_err(|error| error.to_string())?;
        let key = |line: &str| {
            let key = BASE64_STANDARD.decode(line.trim_prefix(PREFIX)).ok();
            let key = key.filter(|key| KEY_BYTES.contains(&key.len()));
            key.map(|key| hmac::Key::new(hmac::HMAC_SHA256, &key)).ok_or("a secret must be 24 to 64 bytes in base64, on one line; create one with `openssl rand -base64 32`")
        };
        let keys: Vec<_> = text.split_whitespace().map(key).collect::<Result<_, &str>>()?;
        match keys.len() {
            1 | 2 => Ok(Self(keys)),
            _ => Err("the file must hold one secret, or two during a rotation".to_owned()),
        }
    }

    /// Returns the value of `webhook-signature`, with a signature for each secret.
    pub(crate) fn sign(&self, id: &str, timestamp: u64, body: &[u8]) -> String {
        let signed = [format!("{id}.{timestamp}.").as_bytes(), body].concat();
        let signatures =
            self.0.iter().map(|key| format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(key, &signed))));
        signatures.collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

    fn signature(file: &str) -> Result<String, String> {
        Secrets::parse(file.as_bytes()).map(|secrets| secrets.sign("evt_1", 1_700_000_000, b"{}"))
    }

    #[test]
    fn signature_matches_a_known_answer_however_the_file_is_saved() {
        let expected = "v1,bXtchBV0Hi1flm60IFUb87JKA3d/Yvv8UoEjbNotegk=";
        for file in [SECRET.to_owned(), format!("\u{feff}whsec_{SECRET}\r\n\r\n")] {
            assert_eq!(signature(&file).as_deref(), Ok(expected));
        }
        assert_eq!(signature(&format!("{SECRET}\n{SECRET}\n")), Ok(format!("{expected} {expected}")));
    }

    #[test]
    fn unusable_file_is_refused_with_its_cause() {
        let three = [SECRET; 3].join("\n");
        for (file, cause) in [
            ("", "one secret"),
            (&three, "one secret"),
            ("hunter2", "base64"),
            ("YWJj", "24 to 64"),
            ("A\0B\0", "UTF-8"),
        ] {
            assert!(signature(file).is_err_and(|error| error.contains(cause)), "{file:?}");
        }
    }
}
