//! URLAUTH tokens: proof that an account's storage node has authorized access to one message (RFC 4467 §5).

use aws_lc_rs::{constant_time, hmac};
use bytes::{BufMut, Bytes};
use mailstore::time::Timestamp;
use mailstore::urlauth::{AccessKey, UrlAuth, UrlAuthAudience};

/// First byte of a token, so that another algorithm can be added later.
const VERSION: u8 = 1;
/// Domain separation from any other MAC computed with the same key.
const PURPOSE: &[u8] = b"facteur link 1";

/// Returns the token of a URLAUTH URL: HMAC-SHA-256 (RFC 2104) over all of its fields, keyed with the mailbox access
/// key.
pub fn urlauth_token(key: &AccessKey, link: &UrlAuth) -> Bytes {
    let code = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key.0), &signed_bytes(link));
    [[VERSION].as_slice(), code.as_ref()].concat().into()
}

/// Returns whether `token` is valid for the URL, comparing in constant time.
pub fn verify_urlauth_token(key: &AccessKey, link: &UrlAuth, token: &[u8]) -> bool {
    constant_time::verify_slices_are_equal(&urlauth_token(key, link), token).is_ok()
}

/// Returns the bytes to sign. The authorized account is identified by id, so that a later account with the same name
/// cannot use the URL.
fn signed_bytes(link: &UrlAuth) -> Vec<u8> {
    let (audience, account): (u8, &[u8]) = match &link.audience {
        UrlAuthAudience::AnyAuthenticated => (0, &[]),
        UrlAuthAudience::User(account) => (1, &account.0),
        UrlAuthAudience::Submission => (2, &[]),
    };
    let mut signed_bytes = PURPOSE.to_vec();
    signed_bytes.put_u8(audience);
    signed_bytes.put_u32(link.uid_validity.map_or(0, |validity| validity.get()));
    signed_bytes.put_u32(link.uid.get());
    signed_bytes.put_u64(link.expires.map_or(u64::MAX, |Timestamp(time)| time));
    for text in [account, link.mailbox.as_str().as_bytes(), link.text.as_bytes()] {
        signed_bytes.put_u64(text.len() as u64);
        signed_bytes.put_slice(text);
    }
    signed_bytes
}

#[cfg(test)]
mod tests {
    use mailstore::name::MailboxName;
    use mailstore::{AccountId, Uid, UidValidity};

    use super::*;

    const KEY: AccessKey = AccessKey([7; 32]);

    fn link() -> UrlAuth {
        UrlAuth {
            text: "imap://joe@example.com/INBOX/;uid=20;urlauth=anonymous".to_owned(),
            mailbox: MailboxName::inbox(),
            uid_validity: None,
            uid: Uid::new(20).unwrap(),
            expires: None,
            audience: UrlAuthAudience::AnyAuthenticated,
        }
    }

    #[test]
    fn token_is_valid_only_for_its_url_and_key() {
        let token = urlauth_token(&KEY, &link());
        assert!(verify_urlauth_token(&KEY, &link(), &token));
        assert!(!verify_urlauth_token(&AccessKey([8; 32]), &link(), &token));
        let others = [
            UrlAuth { text: link().text.to_uppercase(), ..link() },
            UrlAuth { mailbox: MailboxName::parse("Sent").unwrap(), ..link() },
            UrlAuth { uid_validity: UidValidity::new(1), ..link() },
            UrlAuth { uid: Uid::new(21).unwrap(), ..link() },
            UrlAuth { expires: Some(Timestamp(1)), ..link() },
            UrlAuth { audience: UrlAuthAudience::User(AccountId([1; 16])), ..link() },
            UrlAuth { audience: UrlAuthAudience::User(AccountId([2; 16])), ..link() },
            UrlAuth { audience: UrlAuthAudience::Submission, ..link() },
        ];
        let mut tokens: Vec<_> = others.iter().map(|other| urlauth_token(&KEY, other)).collect();
        for (other, own) in others.iter().zip(&tokens) {
            assert!(!verify_urlauth_token(&KEY, other, &token), "{other:?}");
            assert!(verify_urlauth_token(&KEY, other, own), "{other:?}");
        }
        tokens.sort_unstable();
        tokens.dedup();
        assert_eq!(tokens.len(), others.len());
    }

    #[test]
    fn bit_flips_and_truncation_are_detected() {
        let token = urlauth_token(&KEY, &link());
        for position in 0..token.len() {
            let mut tampered = token.to_vec();
            tampered[position] ^= 1;
            assert!(!verify_urlauth_token(&KEY, &link(), &tampered));
            assert!(!verify_urlauth_token(&KEY, &link(), &token[..position]));
        }
        assert!(!verify_urlauth_token(&KEY, &link(), &[&token[..], b"x"].concat()));
    }
}
