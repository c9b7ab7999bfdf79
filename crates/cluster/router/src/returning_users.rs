//! Remembers the accounts of the users who have logged in, so that their next login needs no lookup.
//!
//! An entry is only a guess, which the account's leader checks. It therefore need not be current, and a hash can stand for the name.

use std::collections::HashMap;

use mailstore::AccountId;
use mailstore::address::Address;
use mailstore::ports::{Login, LoginRequest};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

/// This many users take 13 MiB.
const USERS_MAX: usize = 450_000;
/// The protocols whose logins are followed by a session.
const PROTOCOLS: [&str; 3] = ["imap", "pop3", "managesieve"];

#[derive(Default)]
pub(crate) struct ReturningUsers(Mutex<HashMap<u64, AccountId>>);

impl ReturningUsers {
    pub(crate) fn account_of(&self, request: &LoginRequest) -> Option<AccountId> {
        let key = key(&name_in(request)?);
        self.0.lock().get(&key).copied()
    }

    /// Records a successful login, if the user gave the account's own address.
    pub(crate) fn remember(&self, request: &LoginRequest, login: &Login) {
        if name_in(request).as_ref() != Some(&login.address) {
            return;
        }
        let key = key(&login.address);
        let mut accounts = self.0.lock();
        if accounts.len() >= USERS_MAX && !accounts.contains_key(&key) {
            // Forgets a random eighth.
            accounts.retain(|other, _| other % 8 != key % 8);
        }
        accounts.insert(key, login.account);
    }

    pub(crate) fn forget(&self, request: &LoginRequest) {
        if let Some(name) = name_in(request) {
            self.0.lock().remove(&key(&name));
        }
    }
}

fn name_in(request: &LoginRequest) -> Option<Address> {
    let can_resume = request.handoff_token.is_none() && PROTOCOLS.contains(&request.protocol);
    can_resume.then(|| Address::parse(&request.user))?
}

fn key(name: &Address) -> u64 {
    xxh3_64(name.as_str().as_bytes())
}
