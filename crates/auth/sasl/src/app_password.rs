//! App password verifiers.
//!
//! All app passwords of an account share the salt of its main password, because SCRAM sends the salt before the server
//! knows which password the client has.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use mailstore::login::{AppPassword, AppPasswordNumber, normalise_app_password};

use crate::error::AuthError;
use crate::verifiers::{ScramVerifier, Verifiers};

/// The verifier of an app password. App passwords are random and long enough not to need a slower hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppVerifier {
    /// Identifies the app password within its account.
    pub number: AppPasswordNumber,
    /// Used for SCRAM and for the plaintext mechanisms.
    pub scram: ScramVerifier,
}

impl AppVerifier {
    /// Decodes the verifiers of an account's app passwords.
    pub fn all(passwords: &[AppPassword]) -> Result<Vec<Self>, AuthError> {
        let verifiers = passwords.iter().map(|password| {
            let scram = Verifiers::decode(&password.credentials)?.scram;
            Ok(Self { number: password.number, scram: scram.ok_or(AuthError::MalformedVerifiers)? })
        });
        verifiers.collect()
    }
}

/// Returns the number of the app password that matches `typed`.
pub(crate) fn matching(verifiers: &[AppVerifier], typed: &str) -> Option<AppPasswordNumber> {
    let first = &verifiers.first()?.scram;
    let password = normalise_app_password(typed)?;
    let derived = ScramVerifier::derive(&password, first.iterations, &first.salt);
    let is_this = |scram: &ScramVerifier| {
        scram.has_salt_of(first) && verify_slices_are_equal(&scram.stored_key, &derived.stored_key).is_ok()
    };
    let found = verifiers.iter().find(|verifier| is_this(&verifier.scram));
    found.map(|verifier| verifier.number)
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use bytes::Bytes;
    use mailstore::account::Credentials;
    use mailstore::login::{AppPasswordName, Protocols, app_password};
    use mailstore::time::Timestamp;

    use super::*;
    use crate::exchange::tests::options;
    use crate::password::tests::cheap;
    use crate::verifiers::{hmac_sha256, sha256};
    use crate::{Authenticated, Exchange, Mechanism, PasswordLocation, Salts, Step};

    const SALTS: Salts = Salts { password: [1; 16], scram: [2; 16] };

    /// Returns the verifiers of a user with the password "pencil" and two app passwords.
    fn user() -> (Verifiers, Vec<AppVerifier>) {
        let own = Verifiers::derive("pencil", &cheap(), &SALTS).unwrap();
        let other_salts = Salts { scram: [9; 16], ..SALTS };
        let app = |number: u8| {
            let password = app_password([number; 16]);
            let verifiers =
                Verifiers::derive_with_shared_salt(&password, &cheap(), &other_salts, own.scram.as_ref());
            AppPassword {
                number: AppPasswordNumber(number.into()),
                name: AppPasswordName::parse("phone").unwrap(),
                protocols: Protocols::ALL,
                credentials: verifiers.unwrap().encode(),
                created: Timestamp(0),
                used: None,
            }
        };
        let apps = AppVerifier::all(&[app(1), app(2)]).unwrap();
        (own, apps)
    }

    /// Drives an exchange to its end, responding to challenges with `respond`.
    fn drive(
        mut exchange: Exchange,
        (first, at): (&[u8], Option<&PasswordLocation>),
        respond: impl Fn(&Bytes) -> Vec<u8>,
    ) -> Option<Authenticated> {
        let mut step = exchange.message(first);
        loop {
            step = match step {
                Step::LookUp(_) => {
                    exchange.allow_app_passwords(user().1);
                    exchange.lookup_result(at)
                }
                Step::Verify(check) => exchange.verdict(check.run()),
                Step::AskSource(check) => {
                    let matches = check.password.expose() == "of the source";
                    exchange.verdict(check.answered(matches))
                }
                Step::Challenge(challenge) => exchange.message(&respond(&challenge)),
                Step::Done(done) => return Some(done),
                Step::Failed(_) | Step::VerifyExternal(_) => return None,
            };
        }
    }

    fn plain(message: &str, at: Option<&PasswordLocation>) -> Option<(Option<u32>, bool)> {
        let done = drive(Exchange::new(options(Mechanism::Plain)), (message.as_bytes(), at), |_| Vec::new())?;
        Some((done.app_password.map(|number| number.0), done.upgrade.is_some()))
    }

    #[test]
    fn plain_accepts_app_passwords_and_main_password() {
        let here = PasswordLocation::Local(user().0);
        let app = app_password([2; 16]);
        let check = |password: &str, at: Option<&PasswordLocation>, expected: Option<(Option<u32>, bool)>| {
            assert_eq!(plain(&format!("\0user\0{password}"), at), expected, "{password}");
        };
        check(&app, Some(&here), Some((Some(2), false)));
        check(&app.replace('-', " "), Some(&here), Some((Some(2), false)));
        check("pencil", Some(&here), Some((None, false)));
        check(&app_password([3; 16]), Some(&here), None);
        check(&app, None, None);
        // This user has no main password here, and a matching app password needs no request to the source.
        check(&app, Some(&PasswordLocation::Source), Some((Some(2), false)));
        check("of the source", Some(&PasswordLocation::Source), Some((None, false)));
        check(&app_password([3; 16]), Some(&PasswordLocation::Source), None);
    }

    #[test]
    fn app_password_cannot_impersonate() {
        let here = PasswordLocation::Local(user().0);
        assert!(plain("other\0user\0pencil", Some(&here)).is_some());
        let message = format!("other\0user\0{}", *app_password([2; 16]));
        assert_eq!(plain(&message, Some(&here)), None);
    }

    /// The client's side of RFC 5802 §3.
    fn scram(password: &str, at: &PasswordLocation) -> Option<Option<u32>> {
        let bare = "n=user,r=abc";
        let respond = |challenge: &Bytes| {
            let first = std::str::from_utf8(challenge).unwrap();
            let value = |name: &str| first.split(',').find_map(|field| field.strip_prefix(name)).unwrap();
            let (nonce, salt) = (value("r="), STANDARD.decode(value("s=")).unwrap());
            let keys = ScramVerifier::derive(password, value("i=").parse().unwrap(), &salt);
            let last = format!("c=biws,r={nonce}");
            let message = format!("{bare},{first},{last}");
            let signature = hmac_sha256(&keys.stored_key, message.as_bytes());
            let mut salted = [0; 32];
            aws_lc_rs::pbkdf2::derive(
                aws_lc_rs::pbkdf2::PBKDF2_HMAC_SHA256,
                keys.iterations,
                &salt,
                password.as_bytes(),
                &mut salted,
            );
            let mut proof = hmac_sha256(&salted, b"Client Key");
            assert_eq!(sha256(&proof), keys.stored_key);
            proof.iter_mut().zip(signature).for_each(|(key, byte)| *key ^= byte);
            format!("{last},p={}", STANDARD.encode(proof)).into_bytes()
        };
        let first = format!("n,,{bare}");
        let done =
            drive(Exchange::new(options(Mechanism::ScramSha256)), (first.as_bytes(), Some(at)), respond)?;
        Some(done.app_password.map(|number| number.0))
    }

    #[test]
    fn scram_accepts_app_passwords() {
        let here = PasswordLocation::Local(user().0);
        assert_eq!(scram("pencil", &here), Some(None));
        for number in [1, 2] {
            assert_eq!(scram(&app_password([number; 16]), &here), Some(Some(number.into())));
        }
        assert_eq!(scram(&app_password([3; 16]), &here), None);
        assert_eq!(scram(&app_password([1; 16]), &PasswordLocation::Source), Some(Some(1)));
        assert_eq!(scram("of the source", &PasswordLocation::Source), None);
    }

    #[test]
    fn corrupt_record_is_rejected() {
        let damaged = AppPassword {
            number: AppPasswordNumber(1),
            name: AppPasswordName::parse("phone").unwrap(),
            protocols: Protocols::ALL,
            credentials: Credentials::default(),
            created: Timestamp(0),
            used: None,
        };
        assert!(AppVerifier::all(&[damaged]).is_err());
    }
}
