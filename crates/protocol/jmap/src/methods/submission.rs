//! Sending (RFC 8621 §7).

mod future_release;
mod records;

use std::collections::{BTreeMap, HashSet};

use bytes::Bytes;
use mail_message::SentDate;
use mail_message::entity::{fields_named, header_fields};
use mailstore::address::comparison_key;
use mailstore::emails::edit::Edits;
use mailstore::emails::{Profile, Selection, SendRefusal, Submission};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::pasted::{is_typographic, naming_character, plain_address};
use mailstore::support::SubmissionLabel;
use mailstore::time::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

use super::standard::{Object, Set, SetResponse, patched, property, take};
use super::{email, identity};
use crate::blobs::BlobName;
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{CANNOT_SEND, Failure, MethodError, SetError};
use crate::limits::HEADER_BYTES_MAX;
use crate::{dates, ids};

pub(crate) use future_release::capability;
pub(super) use records::{changes, get, query, query_changes};

const RECIPIENTS_MAX: usize = 100;
const AUTHOR_FIELDS: [&str; 4] = ["From", "Sender", "Resent-From", "Resent-Sender"];
const RECIPIENT_FIELDS: [&str; 3] = ["To", "Cc", "Bcc"];
const AUTHORS_MAX: usize = 10;
const ADDRESS_BYTES_MAX: usize = 254;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Envelope {
    /// The envelope sender. aerc writes the property's name in lower case.
    #[serde(alias = "mailfrom")]
    mail_from: Path,
    rcpt_to: Vec<Path>,
}

#[derive(Deserialize)]
struct Path {
    email: String,
    parameters: Option<Object>,
}

pub(super) async fn set(call: &mut Call<'_>, mut arguments: Arguments) -> MethodResult {
    let on_success = OnSuccess {
        patches: take(&mut arguments, "onSuccessUpdateEmail")?,
        destroyed: take(&mut arguments, "onSuccessDestroyEmail")?,
    };
    let request = Set::parse(call, arguments)?;
    let mut response = SetResponse::new(request.if_in_state);
    let state = records::state(call).await?;
    response.observe(call, state.clone())?;
    let mut filed = if on_success.patches.is_empty() && on_success.destroyed.is_empty() {
        None
    } else {
        Some(email::Outcome::begin(call, None).await?)
    };
    let email_of =
        |call: &Call<'_>, record: &Object| Some(call.id(record.get("emailId")?.as_str()?).to_owned());
    let mut submissions = BTreeMap::<_, usize>::new();
    for record in request.create.values() {
        *submissions.entry(email_of(call, record)).or_default() += 1;
    }
    let mut afterwards = email::Records::default();
    // A client reschedules by cancelling and creating. If the first fails, the second would send the mail twice.
    let (later, earlier) = request
        .update
        .into_iter()
        .partition(|(id, _)| id.strip_prefix('#').is_some_and(|name| request.create.contains_key(name)));
    let unchanged = update(call, earlier, &on_success, &mut afterwards, &mut response).await?;
    let on_their_way = records::emails(call, &unchanged).await?;
    for (name, record) in request.create {
        let email = email_of(call, &record);
        if email.as_ref().is_some_and(|email| on_their_way.contains(email)) {
            let refusal = SetError::new("forbidden", "its earlier submission was not cancelled");
            response.record_creation(call, name, Err(refusal.into()))?;
            continue;
        }
        // An Email that is submitted twice must outlast the first submission.
        let is_filed_at_once = submissions.get(&email) == Some(&1);
        let mut at_once = email::Records::default();
        if is_filed_at_once {
            on_success.add_to(&mut at_once, call, &format!("#{name}"), email.as_deref());
        }
        let mut sent = Box::pin(send(call, &record, at_once.edits())).await;
        if let (Ok((_, refusals)), Some(filed)) = (&mut sent, &mut filed) {
            filed.record(call, at_once, refusals)?;
            if !is_filed_at_once {
                on_success.add_to(&mut afterwards, call, &format!("#{name}"), email.as_deref());
            }
        }
        response.record_creation(call, name, sent.map(|(created, _)| created))?;
    }
    update(call, later, &on_success, &mut afterwards, &mut response).await?;
    for id in request.destroy {
        let email = records::destroy(call, &id).await;
        on_success.add_to(&mut afterwards, call, &id, email.as_deref().ok());
        response.record_destruction(id, email.map(drop))?;
    }
    if let Some(filed) = filed {
        // The mail has left whatever becomes of these edits, and the client must not send it again.
        call.implicit_response = Some(match Box::pin(filed.finish(call, afterwards)).await {
            Ok(mut edited) => {
                edited["accountId"] = call.user.account_id().into();
                ("Email/set", edited)
            }
            Err(error) => ("error", error.after_changes().into_value()),
        });
    }
    // No failure may hide that the mail has left. With the old state, the client only fetches these changes again.
    Ok(response.finish(records::state(call).await.unwrap_or(state)))
}

/// Updates submissions, and returns the IDs of those for which that has failed.
async fn update(
    call: &mut Call<'_>,
    patches: Vec<(String, Object)>,
    on_success: &OnSuccess,
    edits: &mut email::Records,
    response: &mut SetResponse,
) -> Result<Vec<String>, MethodError> {
    let mut failed = Vec::new();
    for (id, patch) in patches {
        let email = records::update(call, &id, &patch).await;
        if email.is_err() {
            failed.push(id.clone());
        }
        on_success.add_to(edits, call, &id, email.as_deref().ok());
        response.record_update(id, email.map(|_| Value::Null))?;
    }
    Ok(failed)
}

/// What is to become of the Emails of successful submissions, by references to those.
struct OnSuccess {
    patches: BTreeMap<String, Object>,
    destroyed: HashSet<String>,
}

impl OnSuccess {
    /// Adds the edits for the submission with this ID, or this reference to a creation.
    fn add_to(&self, records: &mut email::Records, call: &Call<'_>, reference: &str, email: Option<&str>) {
        let Some(email) = email else { return };
        if let Some(patch) = self.patches.get(reference) {
            records.update(call, email, patch);
        }
        if self.destroyed.contains(reference) {
            records.destroy(call, email);
        }
    }
}

/// Sends an Email and edits it. Returns the new submission, and the edits that were refused.
async fn send(
    call: &mut Call<'_>,
    record: &Object,
    edits: Edits,
) -> Result<(Value, email::Refusals), Failure> {
    let settable = ["identityId", "emailId", "envelope"];
    // Clients give either the status that they expect or the one that they will get.
    let is_final = record.get("undoStatus").is_some_and(|status| status == "final");
    let status = if is_final { "final" } else { "pending" };
    let record = patched(
        json!({ "identityId": null, "emailId": null, "envelope": null, "undoStatus": status }),
        record,
        &settable,
    )?;
    let user = call.user;
    let mut envelope = property::<Option<Envelope>>(&record, "envelope")?;
    let now = user.service.parts.environment.steady_now();
    let parameters = envelope.as_mut().and_then(|envelope| envelope.mail_from.parameters.as_mut());
    let hold_until = future_release::take(parameters, now)?;
    let identity_id = call.id(&property::<String>(&record, "identityId")?).to_owned();
    let profile = user.profile().await?;
    let identity = identity::address(user, &profile, &identity_id).await?;
    let identity = identity.ok_or_else(|| SetError::property("identityId", "there is no such identity"))?;
    let id =
        ids::parse_email(call.id(&property::<String>(&record, "emailId")?)).ok_or_else(SetError::no_email)?;
    let email = user
        .snapshot(Selection { emails: vec![id], ..Selection::default() })
        .await?
        .emails
        .pop()
        .ok_or_else(SetError::no_email)?;
    let stored = user
        .read_blob(&BlobName::of_email(id).to_string(), &call.memory)
        .await?
        .ok_or_else(SetError::no_email)?;
    let authors = authors(&stored)?;
    let (sender, recipients) = route(&stored, envelope, identity)?;
    if !user.may_submit().await? {
        return Err(refusal(SendRefusal::SwitchedOff).into());
    }
    let content = user.store(outgoing(call, &stored, &profile, hold_until)?).await?;
    let logged_recipients = recipients.join(",");
    let label = SubmissionLabel {
        id: records::new_id(now, user.service.random()),
        identity: identity_id,
        email: ids::email(id),
        thread: ids::thread(email.thread),
        submitted: now.0,
        hold_until: hold_until.map(|time| time.0),
    };
    let created = records::created(&label);
    let submission = Submission { label: Some(label), content, sender: sender.clone(), authors, recipients };
    let refusals = email::send(call, submission, edits).await?.map_err(refusal)?;
    tracing::info!(
        target: "facteur::mail_log",
        event = "submitted", account = %user.account(), user = user.session.storage.address(), client = %user.client.address,
        sender, recipients = logged_recipients, protocol = "jmap", "mail event"
    );
    Ok((created, refusals))
}

/// Returns whether an address can stand in an SMTP command (RFC 5321 §4.1.2).
pub(super) fn is_address(address: &str) -> bool {
    let Some((local, domain)) = address.rsplit_once('@') else {
        return false;
    };
    let is_atom = |text: &str| {
        !text.is_empty()
            && !text
                .contains(|character: char| character.is_whitespace() || "()<>[]:;@\\,\"".contains(character))
    };
    let quoted = local.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let is_local =
        quoted.map_or_else(|| local.split('.').all(is_atom), |inner| !inner.contains(['"', '\\', '<', '>']));
    let is_plain = address.len() <= ADDRESS_BYTES_MAX && !address.contains(char::is_control);
    is_plain && is_local && domain.split('.').all(is_atom) && EnvelopeAddress::parse(address).is_some()
}

fn addresses(message: &[u8], field: &str) -> Vec<String> {
    fields_named(message, field).flat_map(|field| field.as_addresses()).map(|address| address.email).collect()
}

/// Returns everybody whom the message names as its author. A recipient must not be able to see another one.
fn authors(message: &[u8]) -> Result<Vec<String>, SetError> {
    let invalid =
        |description| SetError::new("invalidEmail", description).with("properties", json!(["from"]));
    if header_fields(message).map(|field| field.raw().len()).sum::<usize>() > HEADER_BYTES_MAX {
        return Err(SetError::new("invalidEmail", "the header is too large"));
    }
    // It would continue the Received field, end the header for the recipient, or hide a Bcc.
    if !header_fields(message).all(|line| email::is_field(&line)) {
        return Err(SetError::new(
            "invalidEmail",
            "the header has a line that is not a field, such as the From line of an mbox",
        ));
    }
    // Other parsers may end a field where ours does not.
    if header_fields(message).any(|field| email::has_stray_return(field.raw())) {
        return Err(invalid("a header field has a carriage return that ends no line"));
    }
    let mut fields = AUTHOR_FIELDS.iter().flat_map(|name| fields_named(message, name));
    if fields.any(|field| count_addresses(&field.as_raw(), false) != Some(field.as_addresses().len())) {
        return Err(invalid("From or Sender has text that is neither a name nor an address"));
    }
    let authors = AUTHOR_FIELDS.map(|field| addresses(message, field));
    if fields_named(message, "From").count() != 1
        || authors[0].is_empty()
        || authors.iter().map(Vec::len).sum::<usize>() > AUTHORS_MAX
    {
        return Err(invalid(
            "a message has exactly one From field, with at least one address and at most ten",
        ));
    }
    if authors.iter().flatten().all(|author| is_address(author)) {
        Ok(authors.concat())
    } else {
        Err(refusal(SendRefusal::Author))
    }
}

/// Returns how many addresses the most lenient reader finds in a field; `None` if readers could disagree. Ours skips what follows one.
fn count_addresses(value: &str, allows_groups: bool) -> Option<usize> {
    let mut characters = value.chars();
    let mut is_quoted = false;
    let mut depth = 0_usize;
    let mut signs = 0;
    let mut brackets = 0;
    while let Some(character) = characters.next() {
        match (is_quoted, depth, character) {
            (true, _, '\\') | (_, 1.., '\\') => _ = characters.next()?,
            (_, 0, '"') => is_quoted = !is_quoted,
            (false, _, '(') => depth += 1,
            (false, _, ')') => depth = depth.checked_sub(1)?,
            (false, 0, '@') => signs += 1,
            (false, 0, '<') => brackets += 1,
            (false, 0, ';' | ':') if allows_groups => {}
            (false, 0, ';' | ':' | '\\') => return None,
            _ => {}
        }
    }
    (!is_quoted && depth == 0 && brackets <= signs).then_some(signs)
}

/// Returns the sender and the recipients of the envelope, which follow from the header unless the client gives them.
fn route(
    message: &[u8],
    envelope: Option<Envelope>,
    identity: String,
) -> Result<(String, Vec<String>), SetError> {
    let is_from_header = envelope.is_none();
    let (sender, typed) = match envelope {
        Some(Envelope { mail_from, rcpt_to }) => {
            if rcpt_to
                .iter()
                .chain([&mail_from])
                .any(|path| path.parameters.as_ref().is_some_and(|all| !all.is_empty()))
            {
                return Err(SetError::property(
                    "envelope",
                    "the only SMTP parameters are those of `submissionExtensions`",
                ));
            }
            (mail_from.email, rcpt_to.into_iter().map(|path| path.email).collect())
        }
        None => (identity, RECIPIENT_FIELDS.map(|field| addresses(message, field)).concat()),
    };
    let plain = |text: &String| email::split_mailbox(&plain_address(text)).1.to_owned();
    let mut recipients: Vec<_> = typed.iter().map(plain).collect();
    let mut seen = HashSet::new();
    recipients.retain(|address| seen.insert(comparison_key(address)));
    let is_invalid = |address: &&String| !is_address(address) || address.contains(is_typographic);
    let invalid: Vec<_> = recipients.iter().filter(is_invalid).collect();
    match recipients.len() {
        0 => Err(SetError::bare("noRecipients")),
        count if count > RECIPIENTS_MAX => {
            Err(SetError::bare("tooManyRecipients").with("maxRecipients", RECIPIENTS_MAX.into()))
        }
        _ if !invalid.is_empty() => Err(SetError::new(
            "invalidRecipients",
            naming_character("a recipient is not an address", invalid[0]),
        )
        .with("invalidRecipients", json!(invalid))),
        _ if !is_address(&sender) => Err(refusal(SendRefusal::Sender)),
        _ if is_from_header => check_recipient_fields(message).map(|()| (sender, recipients)),
        _ => Ok((sender, recipients)),
    }
}

/// Refuses a field with an address that the parser has not reached, whose owner would silently get nothing.
fn check_recipient_fields(message: &[u8]) -> Result<(), SetError> {
    for name in RECIPIENT_FIELDS {
        let mut fields = fields_named(message, name);
        if fields.any(|field| count_addresses(&field.as_raw(), true) != Some(field.as_addresses().len())) {
            let description =
                format!("{name} is not a list of addresses; a comma or a quotation mark may be missing");
            return Err(
                SetError::new("invalidEmail", description).with("properties", json!([name.to_lowercase()]))
            );
        }
    }
    Ok(())
}

/// Returns the message as it leaves: with Received, Date and Message-ID fields, and without Bcc. Scheduled mail is dated
/// when it is due, or the recipient would find it among old mail.
fn outgoing(
    call: &Call<'_>,
    stored: &[u8],
    profile: &Profile,
    due: Option<Timestamp>,
) -> Result<Bytes, Failure> {
    let service = &call.user.service;
    let format = |unix_seconds| dates::in_header(SentDate { unix_seconds, offset_minutes: 0 });
    let now = format(service.now());
    let date = format(due.map_or(0, |due| due.seconds().cast_signed()).max(service.now()));
    let dropped: Vec<_> = ["Bcc", "Resent-Bcc"].into_iter().chain(due.map(|_| "Date")).collect();
    // The client's address is in the mail log, and is not the recipients' business.
    let mut message =
        format!("Received: by {} with HTTPS; {now}\r\n", service.options.host_name).into_bytes();
    for (name, value) in [("Date", date), ("Message-ID", service.new_message_id())] {
        if dropped.contains(&name) || fields_named(stored, name).next().is_none() {
            message.extend_from_slice(format!("{name}: {value}\r\n").as_bytes());
        }
    }
    let memory = call.memory.sibling(stored.len() + message.len())?;
    message.reserve_exact(stored.len());
    let mut copied = 0;
    for field in header_fields(stored) {
        if dropped.iter().any(|name| field.name().eq_ignore_ascii_case(name.as_bytes())) {
            let start = field.raw().as_ptr().addr() - stored.as_ptr().addr();
            message.extend_from_slice(&stored[copied..start]);
            copied = start + field.raw().len();
        }
    }
    message.extend_from_slice(&stored[copied..]);
    let bytes_max =
        (service.options.message_bytes_max as u64).min(profile.sendable_bytes_max.unwrap_or(u64::MAX));
    if message.len() as u64 > bytes_max {
        Err(SetError::bare("tooLarge").with("maxSize", bytes_max.into()).into())
    } else {
        Ok(memory.attach(message))
    }
}

fn refusal(refusal: SendRefusal) -> SetError {
    match refusal {
        SendRefusal::NoSmarthost => SetError::new("forbiddenToSend", CANNOT_SEND),
        SendRefusal::SwitchedOff => {
            SetError::new("forbiddenToSend", "sending is switched off for this account or password")
        }
        SendRefusal::Sender => SetError::new("forbiddenMailFrom", "the user may not send as this address"),
        SendRefusal::Author => {
            SetError::new("forbiddenFrom", "the user may not send as an address in From or Sender")
        }
        SendRefusal::Budget => {
            SetError::new("rateLimit", "the account has sent to too many recipients in the last hour")
        }
        SendRefusal::TooManyRecipients => {
            SetError::new("forbiddenToSend", "the account may not send to so many recipients in an hour")
        }
    }
}
