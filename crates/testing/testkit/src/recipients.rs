//! A fake delivery port whose behaviour depends on the recipient's name.

use std::net::IpAddr;

use async_trait::async_trait;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{Delivery, DeliveryUpload, MtaDirectory, Recipient, RecipientRefusal};
use mailstore::subaddress::Delimiters;
use mailstore::support::SendingVerdict;
use mailstore::{AccountId, StoreError};

/// Resolves every recipient except these: `nobody` (unknown), `full` (over quota), `nearly-full` (over quota above 1000
/// bytes), `packed` (disk full), `away` (temporary failure) and `stuck` (never responds). It stores no mail.
pub struct FakeRecipients;

#[async_trait]
impl Delivery for FakeRecipients {
    async fn resolve(&self, address: &EnvelopeAddress, size: u64) -> Result<Recipient, RecipientRefusal> {
        let address = &address.whole().address();
        let local = address.as_str().split('@').next().unwrap_or_default();
        let (user, detail) = match local.split_once('+') {
            Some((user, detail)) => (user, Some(detail.to_owned())),
            None => (local, None),
        };
        match user {
            "nobody" => Err(RecipientRefusal::Unknown),
            "full" => Err(RecipientRefusal::OverQuota),
            "nearly-full" if size > 1000 => Err(RecipientRefusal::OverQuota),
            "packed" => Err(RecipientRefusal::NoSpace),
            "away" => Err(RecipientRefusal::Temporary),
            "stuck" => std::future::pending().await,
            _ => Ok(Recipient {
                address: address.clone(),
                account: account(address),
                detail,
                backend: None,
                passes_on: false,
            }),
        }
    }

    async fn record_refusal(&self, _: AccountId, _: &str, _: &str) {}

    async fn upload(&self, _: &[Recipient], _: u64) -> Result<Box<dyn DeliveryUpload>, StoreError> {
        Err(StoreError::unavailable("nothing is stored here"))
    }
}

/// Hosts `example.org`, and fails for `away.example`. A recipient may send as itself.
#[async_trait]
impl MtaDirectory for FakeRecipients {
    async fn hosts_domain(&self, name: &DomainName) -> Result<bool, RecipientRefusal> {
        match name.as_str() {
            "away.example" => Err(RecipientRefusal::Temporary),
            other => Ok(other == "example.org"),
        }
    }

    async fn record_sending(&self, _: &Address, _: &mailstore::members::SentMail) {}

    async fn admit_sender(
        &self,
        login: &Address,
        _: IpAddr,
        _: u32,
        _: bool,
    ) -> Result<SendingVerdict, StoreError> {
        match login.domain() {
            Some("away.example") => Err(StoreError::Overloaded),
            Some("example.org") => Ok(SendingVerdict::Allowed),
            _ => Ok(SendingVerdict::Forbidden),
        }
    }

    async fn sender_logins(&self, address: &EnvelopeAddress) -> Result<Vec<Address>, RecipientRefusal> {
        let found = self.resolve(address, 0).await?;
        Ok(Vec::from_iter(Address::parse(found.address.as_str())))
    }
}

/// Derives an account ID from the start of the address, without its subaddress.
fn account(address: &EnvelopeAddress) -> AccountId {
    let readings = address.readings(&Delimiters::default());
    let bare = readings.last().expect("a reading").bare();
    let mut id = [0; 16];
    for (target, byte) in id.iter_mut().zip(bare.as_str().bytes()) {
        *target = byte;
    }
    AccountId(id)
}
