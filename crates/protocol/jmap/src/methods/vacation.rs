//! The vacation reply (RFC 8621 §8), which is also that of the REST API.
//!
//! The account has a reply only while it is enabled. A private annotation keeps what JMAP has set: a disabled reply, and the HTML.
//! One entry changes both.

use mail_message::entity::html_to_plain;
use mailstore::forwarding::{Vacation, VacationState, VacationSwap};
use mailstore::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::standard::{Get, Object, Set, SetResponse, differences, patched, property, without_conflict};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::login::User;
use crate::{dates, ids};

const ID: &str = "singleton";
const PROPERTIES: [&str; 7] = ["id", "isEnabled", "fromDate", "toDate", "subject", "textBody", "htmlBody"];
const DEFAULT_TEXT: &str = "I am away, and will read your message when I return.";

#[derive(Serialize, Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
struct Reply {
    from_date: Option<String>,
    to_date: Option<String>,
    subject: Option<String>,
    text_body: Option<String>,
    html_body: Option<String>,
}

impl Reply {
    fn of(vacation: Vacation) -> Self {
        let date = |time: Timestamp| dates::utc(time.seconds().cast_signed());
        Self {
            from_date: vacation.start.map(date),
            to_date: vacation.end.map(date),
            subject: vacation.subject,
            text_body: Some(vacation.text),
            html_body: None,
        }
    }

    /// Returns what delivery sends, which is plain text.
    fn vacation(&self) -> Result<Vacation, SetError> {
        let time = |name, date: &Option<String>| {
            let parsed = date
                .as_deref()
                .map(|date| dates::parse(date).ok_or_else(|| SetError::property(name, "it is not a date")))
                .transpose()?;
            Ok(parsed.map(|date| Timestamp(u64::try_from(date.unix_seconds).unwrap_or(0) * 1_000)))
        };
        let mut texts =
            self.text_body.clone().into_iter().chain(self.html_body.as_deref().map(html_to_plain));
        let vacation = Vacation {
            subject: self.subject.clone(),
            text: texts.find(|text| !text.trim().is_empty()).unwrap_or_else(|| DEFAULT_TEXT.to_owned()),
            start: time("fromDate", &self.from_date)?,
            end: time("toDate", &self.to_date)?,
        };
        vacation.checked().map_err(|fault| SetError::new("invalidProperties", fault.to_string()))
    }
}

fn object(state: &VacationState) -> Value {
    // IMAP can write the annotation too, so an invalid one counts as absent.
    let saved = state.saved.as_deref().unwrap_or_default();
    let saved: Reply = serde_json::from_slice(saved).unwrap_or_default();
    let mut object = json!(match &state.enabled {
        // It has been set by other means since.
        Some(enabled) if saved.vacation().ok() != state.enabled => Reply::of(enabled.clone()),
        _ => saved,
    });
    object["id"] = ID.into();
    object["isEnabled"] = state.enabled.is_some().into();
    object
}

async fn read(user: &User) -> Result<Value, MethodError> {
    Ok(object(&user.profile().await?.vacation))
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let object = read(call.user).await?;
    request.respond(call, &ids::digest(&object), &PROPERTIES, vec![object])
}

pub(super) async fn set(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Set::parse(call, arguments)?;
    let mut response = SetResponse::new(request.if_in_state);
    let current = read(call.user).await?;
    response.observe(call, ids::digest(&current))?;
    for name in request.create.into_keys() {
        response.record_creation(call, name, Err(SetError::bare("singleton").into()))?;
    }
    for (id, patch) in request.update {
        let updated = if id == ID {
            without_conflict!(Box::pin(update(call, &mut response, &patch)).await)
        } else {
            Err(SetError::not_found().into())
        };
        response.record_update(id, updated)?;
    }
    for id in request.destroy {
        let error = if id == ID { SetError::bare("singleton") } else { SetError::not_found() };
        response.record_destruction(id, Err(error.into()))?;
    }
    Ok(response.finish(ids::digest(&read(call.user).await?)))
}

async fn update(call: &mut Call<'_>, response: &mut SetResponse, patch: &Object) -> Result<Value, Failure> {
    let expected = call.user.profile().await?.vacation;
    let current = object(&expected);
    response.observe(call, ids::digest(&current))?;
    let record = patched(current, patch, &PROPERTIES[1..])?;
    let reply = Reply {
        from_date: property(&record, "fromDate")?,
        to_date: property(&record, "toDate")?,
        subject: property(&record, "subject")?,
        text_body: property(&record, "textBody")?,
        html_body: property(&record, "htmlBody")?,
    };
    let enabled = property::<bool>(&record, "isEnabled")?.then_some(reply.vacation()?);
    if enabled.is_some() && !call.user.may_submit().await? {
        return Err(SetError::new("forbidden", "sending is switched off for this account or password").into());
    }
    let saved = Some(json!(reply).to_string().into());
    let swap = &VacationSwap { expected, new: VacationState { enabled, saved } };
    let user = call.user;
    let request = call.next_request();
    let emails = &user.service.parts.emails;
    call.changing(
        user.call("set_vacation", |caller| async move { emails.set_vacation(&caller, request, swap).await }),
    )
    .await?;
    user.session.storage.audit("vacation_set").finish(audit::Outcome::Ok, None);
    Ok(differences(&object(&swap.new), &record))
}
