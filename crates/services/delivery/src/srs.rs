//! Sender Rewriting Scheme for redirected mail.
//!
//! SPF checks the sender's domain against the server that relays the message, so a redirect from `ada@example.net` may
//! be rejected if that domain lists its servers. As `SRS0=hash=day=example.net=ada@` at a domain of this site, it is
//! checked against this site's policy. Bounces still reach the sender: the MTA of that domain reverses the address, as
//! PostSRSd does with the same secret.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use mailstore::address::split_address;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;

/// Length of the hash in characters, as in all SRS implementations.
const HASH_CHARACTERS: usize = 4;
const SECONDS_A_DAY: u64 = 24 * 60 * 60;
/// Digits of the timestamp. It has two, so it wraps after 1024 days.
const DIGITS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// Rewrites envelope senders.
#[derive(Clone)]
pub struct SenderRewriting {
    key: hmac::Key,
    domain: String,
}

impl std::fmt::Debug for SenderRewriting {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "SenderRewriting({})", self.domain)
    }
}

impl SenderRewriting {
    /// Creates a rewriter to addresses at `domain`, which anyone who knows `secret` can reverse.
    #[must_use]
    pub fn new(domain: &str, secret: &[u8]) -> Self {
        Self {
            key: hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret),
            domain: with_a_labels(domain),
        }
    }

    /// Returns the envelope sender of a redirect. `<>` and addresses that could not be reversed are unchanged.
    pub(crate) fn rewritten(&self, sender: &str, now: Timestamp) -> String {
        let Some((local, host)) = split_address(sender) else {
            return sender.to_owned();
        };
        // The host becomes part of the local part, which could not be converted later.
        let host = with_a_labels(host);
        let host = host.as_str();
        if host.eq_ignore_ascii_case(&self.domain) || local.starts_with('"') {
            return sender.to_owned();
        }
        let domain = &self.domain;
        let tagged = |tag: &str| {
            let (begin, rest) = local.split_at_checked(tag.len())?;
            let is_tagged = begin.eq_ignore_ascii_case(tag) && rest.starts_with(['=', '+', '-']);
            is_tagged.then_some(rest)
        };
        // Already rewritten: bounces go to the first forwarder, which can reverse the rest.
        if let Some(opaque) = tagged("SRS0") {
            let hash = self.hash(&[host, opaque]);
            return format!("SRS1={hash}={host}={opaque}@{domain}");
        }
        let first = tagged("SRS1").and_then(|rest| rest.get(1..)?.split_once('=')?.1.split_once('='));
        if let Some((host, opaque)) = first {
            let hash = self.hash(&[host, opaque]);
            return format!("SRS1={hash}={host}={opaque}@{domain}");
        }
        let day = day(now);
        let hash = self.hash(&[&day, host, local]);
        format!("SRS0={hash}={day}={host}={local}@{domain}")
    }

    /// Case-insensitive, since relays may not preserve case.
    fn hash(&self, parts: &[&str]) -> String {
        let signed = parts.concat().to_ascii_lowercase();
        let mut hash = STANDARD.encode(hmac::sign(&self.key, signed.as_bytes()));
        hash.truncate(HASH_CHARACTERS);
        hash
    }
}

/// Converts a domain with U-labels. Any other keeps its case, as in PostSRSd.
pub(crate) fn with_a_labels(domain: &str) -> String {
    match DomainName::for_new_domain(domain) {
        Some(name) if !domain.is_ascii() => name.to_string(),
        _ => domain.to_owned(),
    }
}

fn day(now: Timestamp) -> String {
    let day = now.seconds() / SECONDS_A_DAY;
    let digit = |shift: u32| {
        let index = usize::try_from((day >> shift) & 31).unwrap_or_default();
        char::from(DIGITS[index])
    };
    [digit(5), digit(0)].into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected addresses are those that PostSRSd generates.
    #[test]
    fn senders_are_rewritten_like_postsrsd() {
        let rewriting = SenderRewriting::new("example.org", b"a secret");
        // 2026-01-01.
        let now = Timestamp(1_767_225_600_000);
        let check = |sender: &str, expected: &str| {
            assert_eq!(rewriting.rewritten(sender, now), expected);
        };
        check("Ada@example.net", "SRS0=qaBe=7G=example.net=Ada@example.org");
        check(
            "SRS0=HHHH=TT=example.com=bob@example.net",
            "SRS1=wKnz=example.net==HHHH=TT=example.com=bob@example.org",
        );
        check(
            "srs1=HHHH=example.com==HHHH=TT=example.edu=joe@example.net",
            "SRS1=nK2T=example.com==HHHH=TT=example.edu=joe@example.org",
        );
        for same in ["", "ada@Example.ORG", "\"a b\"@example.net", "postmaster"] {
            check(same, same);
        }
    }

    #[test]
    fn unicode_domains_are_rewritten_as_a_labels() {
        let rewriting = SenderRewriting::new("bücher.example", b"a secret");
        let rewritten = |sender: &str| rewriting.rewritten(sender, Timestamp(0));
        let sender = rewritten("info@müller.example");
        assert!(sender.ends_with("=xn--mller-kva.example=info@xn--bcher-kva.example"), "{sender}");
        assert_eq!(sender, rewritten("info@xn--mller-kva.example"));
        for own in ["anna@bücher.example", "anna@xn--bcher-kva.example"] {
            assert_eq!(rewritten(own), own);
        }
    }
}
