//! The vacation reply (RFC 8621 §8), which is also that of the REST API.
//!
//! The account has a reply only while it is enabled. A private annotation keeps what JMAP has set: a disabled reply, and the HTML.

use mail_message::entity::html_text;
use mailstore::forwarding::Vacation;
use mailstore::time::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::standard::{Get, Object, Set, SetResponse, differences, patched, property};
use crate::call::{Arguments, Call, MethodResult};
use crate::error::{Failure, MethodError, SetError};
use crate::login::User;
use crate::{dates, ids};

const ENTRY: &str = "/private/vendor/facteur/jmap/vacation";
const ID: &str = "singleton";
const PROPERTIES: [&str; 7] = [
    "id",
    "isEnabled",
    "fromDate",
    "toDate",
    "subject",
    "textBody",
    "htmlBody",
];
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
        let mut texts = self
            .text_body
            .clone()
            .into_iter()
            .chain(self.html_body.as_deref().map(html_text));
        let vacation = Vacation {
            subject: self.subject.clone(),
            text: texts
                .find(|text| !text.trim().is_empty())
                .unwrap_or_else(|| DEFAULT_TEXT.to_owned()),
            start: time("fromDate", &self.from_date)?,
            end: time("toDate", &self.to_date)?,
        };
        vacation
            .checked()
            .map_err(|fault| SetError::new("invalidProperties", fault))
    }
}

async fn read(user: &User) -> Result<Value, MethodError> {
    let (stored, active): (Reply, _) = (
        user.stored(ENTRY).await?.unwrap_or_default(),
        user.profile().await?.vacation,
    );
    let is_enabled = active.is_some();
    let mut object = json!(match active {
        // It has been set by other means since.
        Some(active) if stored.vacation().ok().as_ref() != Some(&active) => Reply::of(active),
        _ => stored,
    });
    (object["id"], object["isEnabled"]) = (ID.into(), is_enabled.into());
    Ok(object)
}

pub(super) async fn get(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Get::parse(call, arguments)?;
    let object = read(call.user).await?;
    request.respond(call, &ids::digest(&object), &PROPERTIES, vec![object])
}

pub(super) async fn set(call: &mut Call<'_>, arguments: Arguments) -> MethodResult {
    let request = Set::parse(call, arguments)?;
    let (mut response, current) = (SetResponse::new(request.if_in_state), read(call.user).await?);
    response.observe(call, ids::digest(&current))?;
    for name in request.create.into_keys() {
        response.record_creation(call, name, Err(SetError::bare("singleton").into()))?;
    }
    for (id, patch) in request.update {
        let updated = if id == ID {
            Box::pin(update(call, current.clone(), &patch)).await
        } else {
            Err(SetError::not_found().into())
        };
        response.record_update(id, updated)?;
    }
    for id in request.destroy {
        let error = if id == ID {
            SetError::bare("singleton")
        } else {
            SetError::not_found()
        };
        response.record_destruction(id, Err(error.into()))?;
    }
    Ok(response.finish(ids::digest(&read(call.user).await?)))
}

async fn update(call: &mut Call<'_>, current: Value, patch: &Object) -> Result<Value, Failure> {
    let record = patched(current, patch, &PROPERTIES[1..])?;
    let reply = Reply {
        from_date: property(&record, "fromDate")?,
        to_date: property(&record, "toDate")?,
        subject: property(&record, "subject")?,
        text_body: property(&record, "textBody")?,
        html_body: property(&record, "htmlBody")?,
    };
    let vacation = &property::<bool>(&record, "isEnabled")?.then_some(reply.vacation()?);
    if vacation.is_some() && !call.user.may_submit().await.map_err(MethodError::from)? {
        return Err(SetError::new(
            "forbidden",
            "sending is switched off for this account or password",
        )
        .into());
    }
    call.annotate(None, (ENTRY, Some(json!(reply).to_string())), None)
        .await?;
    let (user, request) = (call.user, call.next_request());
    let emails = &user.service.parts.emails;
    call.changing(user.call("set_vacation", |caller| async move {
        emails.set_vacation(&caller, request, vacation.clone()).await
    }))
    .await?;
    user.session
        .storage
        .audit("vacation_set")
        .finish(audit::Outcome::Ok, None);
    Ok(differences(&read(user).await?, &record))
}
