//! Decoy credentials for nonexistent users, to prevent user enumeration.

use std::num::NonZeroU32;

use mailstore::AccountId;
use mailstore::address::Address;

use crate::error::AuthError;
use crate::password::{HashParameters, PasswordHash};
use crate::secret::Secret;
use crate::verifiers::{ScramVerifier, Verifiers, hmac_sha256};

/// Derives verifiers for users who have none. They are deterministic per name on every node, cost as much to check as
/// real ones, and match no password.
///
/// A user whose hash was imported, or created with other parameters, still differs in cost until their first password
/// login.
#[derive(Debug, Clone)]
pub struct DecoyCredentials {
    secret: Secret<[u8; 32]>,
    parameters: HashParameters,
    template: PasswordHash,
}

impl DecoyCredentials {
    /// Creates decoy credentials from the cluster secret and the hash parameters for new passwords. Fails if the
    /// parameters are out of range.
    pub fn new(secret: Secret<[u8; 32]>, parameters: HashParameters) -> Result<Self, AuthError> {
        let template = PasswordHash::decoy(&parameters, &[0; 16], &[0; 32])?;
        Ok(Self { secret, parameters, template })
    }

    /// Returns the parameters for new passwords.
    pub fn parameters(&self) -> &HashParameters {
        &self.parameters
    }

    /// Returns a digest of a user's real verifiers. It is keyed with the same secret, so its holder cannot guess the password from it.
    pub fn digest_of(&self, account: AccountId, verifiers: &Verifiers) -> [u8; 32] {
        // The decoys use the purposes 0 to 3.
        const PURPOSE: u8 = 4;
        let input = [&[PURPOSE], &account.0[..], &verifiers.encode().0[..]].concat();
        hmac_sha256(self.secret.expose(), &input)
    }

    /// Returns verifiers for a name.
    pub(crate) fn verifiers(&self, name: &Address) -> Verifiers {
        let derive =
            |purpose: u8| hmac_sha256(self.secret.expose(), &[&[purpose], name.as_str().as_bytes()].concat());
        let [salt, stored_key, server_key, digest] = [0, 1, 2, 3].map(derive);
        let salt = salt.first_chunk::<16>().expect("invariant: SHA-256 has 32 bytes");
        let hash = PasswordHash::decoy(&self.parameters, salt, &digest);
        Verifiers {
            // `new` validated the parameters, so the template is never needed. A panic here would also reveal which
            // users exist.
            password: Some(hash.unwrap_or_else(|_| self.template.clone())),
            scram: Some(ScramVerifier {
                iterations: NonZeroU32::new(self.parameters.scram_iterations).unwrap_or(NonZeroU32::MIN),
                salt: (*salt).into(),
                stored_key,
                server_key,
            }),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::name::login_name;
    use crate::password::tests::cheap;

    pub(crate) fn decoy() -> DecoyCredentials {
        DecoyCredentials::new(Secret::new([9; 32]), cheap()).unwrap()
    }

    #[test]
    fn same_name_gets_same_verifiers() {
        let (one, two) = (login_name("a@example.org").unwrap(), login_name("b@example.org").unwrap());
        assert_eq!(decoy().verifiers(&one), decoy().verifiers(&one));
        assert_ne!(decoy().verifiers(&one), decoy().verifiers(&two));
        let elsewhere = DecoyCredentials::new(Secret::new([8; 32]), cheap()).unwrap();
        assert_ne!(decoy().verifiers(&one), elsewhere.verifiers(&one));
    }

    #[test]
    fn decoy_hash_costs_as_much_as_real_hash() {
        let verifiers = decoy().verifiers(&login_name("a@example.org").unwrap());
        assert!(!verifiers.is_outdated(&cheap(), None));
        assert!(!verifiers.password.unwrap().verify("a@example.org", "pencil"));
    }

    #[test]
    fn invalid_parameters_are_rejected_by_new() {
        let zero = HashParameters { argon2_kib: 0, ..cheap() };
        assert!(DecoyCredentials::new(Secret::new([9; 32]), zero).is_err());
    }
}
