//! The value after a scheme name: hex, base64 or plain text.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use crate::error::AuthError;

/// Hashes in databases often lack the padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// How bytes are encoded.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Encoding {
    Hex,
    Base64,
}

impl Encoding {
    fn decode(self, text: &str) -> Option<Vec<u8>> {
        match self {
            Self::Hex => hex::decode(text).ok(),
            Self::Base64 => BASE64.decode(text).ok(),
        }
    }
}

/// A value and, if the scheme name specifies it, its encoding.
pub(super) struct Value<'a> {
    text: &'a str,
    encoding: Option<Encoding>,
}

impl<'a> Value<'a> {
    /// Splits the encoding suffix off a scheme name such as `SHA512-CRYPT.B64`, and returns the bare name and the
    /// value.
    pub(super) fn new(name: &'a str, text: &'a str) -> Result<(&'a str, Self), AuthError> {
        let Some((name, suffix)) = name.split_once('.') else {
            return Ok((name, Self { text, encoding: None }));
        };
        let encoding = match suffix.to_ascii_uppercase().as_str() {
            "HEX" => Encoding::Hex,
            "B64" | "BASE64" => Encoding::Base64,
            _ => return Err(AuthError::UnsupportedHash),
        };
        let encoding = Some(encoding);
        Ok((name, Self { text, encoding }))
    }

    /// Decodes the value as text.
    pub(super) fn text(&self) -> Result<String, AuthError> {
        let Some(encoding) = self.encoding else {
            return Ok(self.text.to_owned());
        };
        let bytes = encoding.decode(self.text.trim()).ok_or(AuthError::MalformedHash)?;
        String::from_utf8(bytes).map_err(|_| AuthError::MalformedHash)
    }

    /// Decodes the value as bytes of any length.
    pub(super) fn bytes(&self) -> Result<Vec<u8>, AuthError> {
        let encoding = self.encoding.unwrap_or(Encoding::Base64);
        encoding.decode(self.text.trim()).ok_or(AuthError::MalformedHash)
    }

    /// Decodes exactly `length` bytes. If no encoding is specified, it is inferred from the length.
    pub(super) fn exactly(&self, length: usize) -> Result<Vec<u8>, AuthError> {
        let text = self.text.trim();
        let encodings = match self.encoding {
            Some(encoding) => [encoding; 2],
            None if text.len() == 2 * length => [Encoding::Hex, Encoding::Base64],
            None => [Encoding::Base64; 2],
        };
        let mut decoded = encodings.iter().filter_map(|encoding| encoding.decode(text));
        let right = decoded.find(|bytes| bytes.len() == length);
        right.ok_or(AuthError::MalformedHash)
    }

    /// Like [`exactly`](Self::exactly), but returns an array.
    pub(super) fn array<const N: usize>(&self) -> Result<[u8; N], AuthError> {
        let bytes = self.exactly(N)?;
        bytes.try_into().map_err(|_| AuthError::MalformedHash)
    }
}

/// Decodes base64, with or without padding.
pub(super) fn base64(text: &str) -> Result<Vec<u8>, AuthError> {
    BASE64.decode(text).map_err(|_| AuthError::MalformedHash)
}
