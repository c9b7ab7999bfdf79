//! Identities (RFC 8621 §6).
//!
//! The account's address and each of its aliases has one, and so has each account of which it is a member. A private annotation
//! holds their names and signatures, and the identities that the user has added. IMAP can write that annotation, so no identity
//! authorises sending.

use std::collections::BTreeMap;

use mailstore::annotation::EntryName;
use mailstore::emails::Profile;
use mailstore::policy::{Condition, Guard};
use mailstore::support::IDENTITIES_ENTRY as ENTRY;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::email::Address;
use super::standard::{
    CANNOT_CALCULATE, Changes, Get, Object, Set, SetResponse, differences, id_of, patched, property,
    without_conflict,
};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::ids;
use crate::login::User;

/// The annotation's member whose `email` is the login address at the last change. After a rename, the new address starts with that one's name and signature.
const LOGIN_KEY: &str = "login";
const PROPERTIES: [&str; 8] =
    ["id", "name", "email", "replyTo", "bcc", "textSignature", "htmlSignature", "mayDelete"];
const SETTABLE: [&str; 5] = ["name", "replyTo", "bcc", "textSignature", "htmlSignature"];
/// Up to this number of identities, a state lists them, so that their changes can be computed without a log.
const LISTED_MAX: usize = 64;
/// The length of an identity's ID, and of its hash in a state.
const ID_CHARS: usize = 17;
const HASH_CHARS: usize = 17;

#[derive(Serialize, Deserialize, Default, Clone)]
#[serde(default, rename_all = "camelCase")]
struct Identity {
    email: String,
    name: String,
    reply_to: Option<Vec<Address>>,
    bcc: Option<Vec<Address>>,
    text_signature: String,
    html_signature: String,
    /// Whether the user has added the identity.
    may_delete: bool,
}

/// The identities of an account.
struct Identities {
    /// What the annotation has, by ID.
    stored: BTreeMap<String, Identity>,
    /// All identities, beginning with the login address's.
    all: Vec<Value>,
    /// The login address.
    login: Option<String>,
    /// Expects the annotation to be as it was read.
    guard: Guard,
}

impl Identities {
    async fn read(user: &User) -> Result<Self, MethodError> {
        Self::of(user, &user.profile().await?).await
    }

    async fn of(user: &User, profile: &Profile) -> Result<Self, MethodError> {
        let value = user.annotation(ENTRY).await?;
        // IMAP can write it too, so an invalid one counts as absent.
        let parsed = value.as_ref().and_then(|value| serde_json::from_slice(value).ok());
        let mut stored: BTreeMap<String, Identity> = parsed.unwrap_or_default();
        let unchanged = EntryName::parse(ENTRY).map(|entry| Condition::Annotation(entry, value));
        let guard = Guard { modseq: None, conditions: unchanged.into_iter().collect() };
        let login = profile.addresses.first().map(|address| address.as_str().to_owned());
        if let Some(login) = &login
            && let Some(inherited) = of_former_login(&stored, profile, login).cloned()
        {
            stored.insert(own_id(login), inherited);
        }
        stored.retain(|id, _| ids::parse_hex::<8>("I", id).is_some());
        let addresses = &profile.addresses;
        // A catch-all is no address to send from.
        let addresses = addresses
            .iter()
            .map(|address| address.as_str())
            .filter(|address| !address.starts_with(['@', '*']));
        let own = addresses.map(|address| {
            let id = own_id(address);
            let identity = Identity {
                email: address.to_owned(),
                may_delete: false,
                ..stored.get(&id).cloned().unwrap_or_default()
            };
            object(&id, &identity)
        });
        let mut all: Vec<_> = own.into_iter().collect();
        let personal = login.as_ref().and_then(|login| stored.get(&own_id(login)));
        for address in &profile.memberships {
            let id = own_id(address.as_str());
            // The notice of a rename may still be on its way, while another account has the address.
            if all.iter().all(|known| id_of(known) != id) {
                all.push(object(&id, &of_membership(address.as_str(), stored.get(&id), personal)));
            }
        }
        let added = stored
            .iter()
            .filter(|(id, identity)| identity.may_delete && all.iter().all(|own| id_of(own) != *id));
        all.extend(added.map(|(id, identity)| object(id, identity)).collect::<Vec<_>>());
        Ok(Self { stored, all, login, guard })
    }

    fn find(&self, id: &str) -> Result<&Value, SetError> {
        self.all.iter().find(|identity| id_of(identity) == id).ok_or_else(SetError::not_found)
    }

    fn hashes(&self) -> BTreeMap<String, String> {
        self.all.iter().map(|identity| (id_of(identity).to_owned(), ids::digest(identity))).collect()
    }

    fn state(&self) -> String {
        if self.all.len() <= LISTED_MAX { listing(&self.hashes()) } else { ids::digest(&json!(self.all)) }
    }

    async fn save(mut self, call: &mut Call<'_>) -> Result<(), Failure> {
        let marker = Identity { email: self.login.unwrap_or_default(), ..Identity::default() };
        self.stored.insert(LOGIN_KEY.to_owned(), marker);
        call.annotate(None, ENTRY, Some(json!(self.stored).to_string()), self.guard).await
    }
}

/// Returns the identity for an account of which the user is a member. Until they edit it, it has their personal name and signature,
/// but not their Reply-To and Bcc, which would take the answers away from the other members.
fn of_membership(address: &str, edited: Option<&Identity>, personal: Option<&Identity>) -> Identity {
    let inherited = || Identity { reply_to: None, bcc: None, ..personal.cloned().unwrap_or_default() };
    Identity { email: address.to_owned(), may_delete: false, ..edited.cloned().unwrap_or_else(inherited) }
}

/// Returns the identity of the address with which the user logged in when they last saved one.
fn of_former_login<'a>(
    stored: &'a BTreeMap<String, Identity>,
    profile: &Profile,
    login: &str,
) -> Option<&'a Identity> {
    if let Some(marker) = stored.get(LOGIN_KEY) {
        return stored.get(&own_id(&marker.email));
    }
    if let Some(own) = stored.get(&own_id(login)) {
        return Some(own);
    }
    // Old data has no marker. Of the addresses that the account has lost, a rename most likely changed the most similar one.
    let is_current = |email: &str| profile.addresses.iter().any(|address| address.as_str() == email);
    let similarity =
        |email: &str| email.split('@').zip(login.split('@')).map(|(old, new)| old == new).collect::<Vec<_>>();
    stored
        .values()
        .filter(|identity| !identity.may_delete && !is_current(&identity.email))
        .max_by_key(|identity| similarity(&identity.email))
}

/// Returns the ID of the identity of the account's address, an alias or a membership.
fn own_id(address: &str) -> String {
    ids::hex("I", &blake3::hash(address.as_bytes()).as_bytes()[..8])
}

fn listing(hashes: &BTreeMap<String, String>) -> String {
    hashes.iter().fold("L".to_owned(), |state, (id, hash)| state + id + hash)
}

fn object(id: &str, identity: &Identity) -> Value {
    let mut object = json!(identity);
    object["id"] = id.into();
    object
}

fn parse(record: &Value, may_delete: bool) -> Result<Identity, SetError> {
    Ok(Identity {
        email: property(record, "email")?,
        name: property(record, "name")?,
        reply_to: property(record, "replyTo")?,
        bcc: property(record, "bcc")?,
        text_signature: property(record, "textSignature")?,
        html_signature: property(record, "htmlSignature")?,
        may_delete,
    })
}

/// Returns the address of an identity, if there is one with this ID.
pub(super) async fn address(user: &User, profile: &Profile, id: &str) -> Result<Option<String>, MethodError> {
    Ok(Identities::of(user, profile)
        .await?
        .find(id)
        .ok()
        .and_then(|identity| identity["email"].as_str())
        .map(str::to_owned))
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let identities = Identities::read(call.user).await?;
    request.respond(call, &identities.state(), &PROPERTIES, identities.all)
}

pub(super) async fn changes(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request: Changes = call.parse(arguments)?;
    let identities = Identities::read(call.user).await?;
    let listed = match request.since_state.strip_prefix('L') {
        Some(listed) if identities.all.len() <= LISTED_MAX => listed,
        _ => return request.unless_changed(&identities.state()),
    };
    let items = listed.as_bytes().chunks(ID_CHARS + HASH_CHARS).map(|item| {
        let (id, hash) = std::str::from_utf8(item).ok()?.split_at_checked(ID_CHARS)?;
        ids::parse_hex::<8>("I", id)
            .and(ids::parse_hex::<8>("H", hash))
            .map(|_| (id.to_owned(), hash.to_owned()))
    });
    let mut known = items.collect::<Option<BTreeMap<_, _>>>().ok_or(CANNOT_CALCULATE)?;
    let now = identities.hashes();
    let all: std::collections::BTreeSet<_> = known.keys().chain(now.keys()).cloned().collect();
    let changed: Vec<_> =
        all.into_iter().filter(|id| known.get(id) != now.get(id)).take(request.objects_max()).collect();
    let [mut created, mut updated, mut destroyed] = <[Vec<String>; 3]>::default();
    for id in changed {
        match now.get(&id).map(|hash| known.insert(id.clone(), hash.clone())) {
            Some(None) => created.push(id),
            Some(Some(_)) => updated.push(id),
            None => destroyed.extend(known.remove_entry(&id).map(|(id, _)| id)),
        }
    }
    Ok(request.respond(&listing(&known), known != now, [created, updated, destroyed]))
}

pub(super) async fn set(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Set::parse(call, arguments)?;
    let mut response = SetResponse::new(request.if_in_state);
    read(call, &mut response).await?;
    for (name, record) in request.create {
        let created = without_conflict!(Box::pin(create(call, &mut response, &record)).await);
        response.record_creation(call, name, created)?;
    }
    for (id, patch) in request.update {
        let id = call.id(&id).to_owned();
        let updated = without_conflict!(Box::pin(update(call, &mut response, &id, &patch)).await);
        response.record_update(id, updated)?;
    }
    for id in request.destroy {
        let id = call.id(&id).to_owned();
        let destroyed = without_conflict!(Box::pin(destroy(call, &mut response, &id)).await);
        response.record_destruction(id, destroyed)?;
    }
    Ok(response.finish(Identities::read(call.user).await?.state()))
}

async fn read(call: &Call<'_>, response: &mut SetResponse) -> Result<Identities, MethodError> {
    let identities = Identities::read(call.user).await?;
    response.observe(call, identities.state()).map(|()| identities)
}

async fn create(call: &mut Call<'_>, response: &mut SetResponse, record: &Object) -> Result<Value, Failure> {
    let blank = json!(Identity { may_delete: true, ..Identity::default() });
    let identity = parse(&patched(blank, record, &[&SETTABLE[..], &["email"]].concat())?, true)?;
    if !super::submission::is_address(&identity.email) {
        return Err(SetError::property("email", "it is not an address").into());
    }
    let emails = &call.user.service.parts.emails;
    let address = identity.email.as_str();
    let is_own = call
        .user
        .call("may_send_as", |caller| async move { emails.may_send_as(&caller, address.to_owned()).await });
    if !is_own.await.map_err(MethodError::from)? {
        return Err(SetError::new("forbiddenFrom", "the user may not send as this address").into());
    }
    let mut identities = read(call, response).await?;
    let id = ids::hex("I", &call.user.service.random::<8>());
    let created = differences(&object(&id, &identity), &Value::Object(record.clone()));
    identities.stored.insert(id, identity);
    identities.save(call).await.map(|()| created)
}

async fn update(
    call: &mut Call<'_>,
    response: &mut SetResponse,
    id: &str,
    patch: &Object,
) -> Result<Value, Failure> {
    let mut identities = read(call, response).await?;
    let record = patched(identities.find(id)?.clone(), patch, &SETTABLE)?;
    identities.stored.insert(id.to_owned(), parse(&record, record["mayDelete"] == true)?);
    identities.save(call).await.map(|()| Value::Null)
}

async fn destroy(call: &mut Call<'_>, response: &mut SetResponse, id: &str) -> Result<(), Failure> {
    let mut identities = read(call, response).await?;
    if identities.find(id)?["mayDelete"] != true {
        return Err(SetError::new("forbidden", "the identity of an address or alias stays").into());
    }
    identities.stored.remove(id);
    identities.save(call).await
}
