//! The demo account.

use std::fs;
use std::io;

use accounts::AccountRouter;
use data_dir::DataDir;
use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use mailstore::address::Address;
use mailstore::login::LoginRules;
use mailstore::ports::{AccountAdd, AccountSelector, Administration, SecretChange};
use mailstore::{AccountId, Rejection, StoreError};

/// The demo account's login address.
pub const USER: &str = "demo@example.org";

const PASSWORD_FILE: &str = "demo-password";
/// Unambiguous characters that need no shell quoting. There are 32, so that a random byte selects each with equal
/// probability.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnopqrstuvwxyz2345678";

/// Returns the password, which is generated at the first start and stored in an owner-only file.
pub fn password(data: &DataDir) -> Result<String, Failure> {
    let path = data.join(PASSWORD_FILE);
    match fs::read_to_string(&path) {
        Ok(password) => Ok(password.trim().to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let password = choose();
            durable_file::replace(&path, format!("{password}\n").as_bytes())
                .or_exit(Exit::CannotCreate, path.display())?;
            Ok(password)
        }
        Err(error) => Err(error).or_exit(Exit::Io, path.display()),
    }
}

/// Returns 100 bits of randomness in 20 characters.
fn choose() -> String {
    let bytes: [u8; 20] = host::random();
    let character = |random: &u8| ALPHABET.get(usize::from(random % 32)).map(|byte| char::from(*byte));
    bytes.iter().filter_map(character).collect()
}

/// Returns the account, creating it if necessary.
pub async fn ensure(router: &AccountRouter, password: &str) -> Result<AccountId, Failure> {
    let address = Address::parse(USER).expect("invariant: the demo address is valid");
    ensure_user(router, address, password).await.or_exit(Exit::Unavailable, "demo account")
}

/// Returns the account with this address, creating it if necessary.
pub async fn ensure_user(
    router: &AccountRouter,
    address: Address,
    password: &str,
) -> Result<AccountId, StoreError> {
    match router.account_show(&AccountSelector::Address(address.clone())).await {
        Err(StoreError::Rejected(Rejection::NoSuchAccount)) => {}
        found => return Ok(found?.account.id),
    }
    let add = AccountAdd {
        address,
        secret: SecretChange::password(password),
        limits: None,
        login_rules: LoginRules::default(),
        idempotency_key: None,
    };
    router.account_add(add).await
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use settings::Settings;

    use super::*;

    #[test]
    fn password_is_random_persistent_and_private() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut settings = Settings::default();
        settings.server.data_dir = directory.path().to_owned();
        let data = DataDir::open(&settings).expect("opened");
        let first = password(&data).expect("chosen");
        assert_eq!(first.len(), 20);
        assert_eq!(password(&data).expect("kept"), first);
        assert_ne!(choose(), first);
        let metadata = fs::metadata(data.join(PASSWORD_FILE)).expect("a file");
        assert_eq!(metadata.permissions().mode() & 0o777, 0o600);
    }
}
