//! Builds a message from the properties of a new Email (RFC 8621 §4.6).

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mail_builder::headers::HeaderType;
use mail_builder::headers::content_type::ContentType;
use mail_builder::headers::raw::Raw;
use mail_builder::mime::{BodyPart, MimePart};
use mail_message::SentDate;
use mail_message::limits::PARTS_MAX;
use serde_json::{Value, json};

use super::headers::{HeaderProperty, is_word, one_line};
use super::line_ends::{as_attached_message, is_plain_message};
use super::media_type::{MediaType, is_token};
use crate::call::Call;
use crate::error::{Failure, MethodError, SetError};
use crate::methods::standard::{Object, property};
use crate::server::Service;
use crate::transfers::OCTETS;
use crate::{dates, ids};

const BODY_PROPERTIES: [&str; 5] = ["bodyStructure", "textBody", "htmlBody", "attachments", "bodyValues"];
const PART_PROPERTIES: [&str; 11] = [
    "partId",
    "blobId",
    "size",
    "name",
    "type",
    "charset",
    "disposition",
    "cid",
    "language",
    "location",
    "subParts",
];
/// The fields that other properties of a part decide.
const DERIVED_FIELDS: [&str; 2] = ["content-type", "content-transfer-encoding"];

/// The content of parts, by their [`blob_key`].
type Blobs = BTreeMap<(String, bool), Bytes>;
type Fields<'a> = Vec<(Cow<'a, str>, HeaderType<'a>)>;

/// Returns the message, which holds its memory.
pub(super) async fn compose(call: &Call<'_>, record: &Object) -> Result<Bytes, Failure> {
    let service = &call.user.service;
    let structure = structure(record)?;
    let mut fields = message_fields(record, service)?;
    let (blobs, bytes) = read_blobs(call, &structure, record.get("bodyValues")).await?;
    // Quoted-printable can take three times the bytes, but is only chosen while it is shorter than Base64.
    let memory = call.memory.sibling(2 * bytes).map_err(as_too_large)?;
    let builder =
        Builder { values: record.get("bodyValues").unwrap_or(&Value::Null), blobs: &blobs, service };
    let mut root = builder.part(&structure).map_err(|description| invalid_body(record, description))?;
    if let Some((name, _)) =
        root.headers.iter().find(|(name, _)| fields.iter().any(|(own, _)| own.eq_ignore_ascii_case(name)))
    {
        return Err(
            SetError::property("bodyStructure", format!("the Email has a field {name} already")).into()
        );
    }
    fields.append(&mut root.headers);
    let mut message = Vec::with_capacity(bytes / 2 * 3);
    MimePart { headers: fields, contents: root.contents }.write_part(&mut message);
    Ok(memory.attach(message))
}

pub(super) fn as_too_large(error: MethodError) -> Failure {
    if error.is_too_large() { SetError::bare("tooLarge").into() } else { error.into() }
}

fn invalid_body(record: &Object, description: &'static str) -> SetError {
    let is_given = |name: &&str| record.get(*name).is_some_and(|value| !value.is_null());
    let given = BODY_PROPERTIES.into_iter().filter(is_given);
    SetError::new("invalidProperties", description).with("properties", given.collect())
}

pub(super) fn message_fields(record: &Object, service: &Service) -> Result<Fields<'static>, SetError> {
    let mut fields = Fields::new();
    let mut names = BTreeSet::new();
    let mut add = |name: &str, value: &Value| {
        let header = HeaderProperty::of_email(name).ok_or("the property is unknown, or cannot be set")?;
        let lower = header.field.to_ascii_lowercase();
        if lower.starts_with("content-") || !names.insert(lower) {
            return Err("the field belongs to a part, or is given twice");
        }
        let values = header.write(value).ok_or("the value is invalid")?;
        fields.extend(values.into_iter().map(|value| (header.field.clone().into(), value)));
        Ok(())
    };
    let given =
        record.iter().filter(|(name, value)| !BODY_PROPERTIES.contains(&name.as_str()) && !value.is_null());
    SetError::merge(
        given.filter_map(|(name, value)| add(name, value).err().map(|cause| SetError::property(name, cause))),
    )?;
    let now = SentDate { unix_seconds: service.now(), offset_minutes: 0 };
    for (name, value) in [
        ("Date", dates::in_header(now)),
        ("Message-ID", service.new_message_id()),
        ("MIME-Version", "1.0".to_owned()),
    ] {
        if !fields.iter().any(|(own, _)| own.eq_ignore_ascii_case(name)) {
            fields.push((name.into(), Raw::new(value).into()));
        }
    }
    Ok(fields)
}

/// Returns the tree of parts, which a client gives either itself or as lists.
fn structure(record: &Object) -> Result<Value, SetError> {
    let given = |name: &str| record.get(name).filter(|value| !value.is_null());
    let list = |name: &'static str| match given(name).map(Value::as_array) {
        Some(Some(parts)) if parts.iter().all(Value::is_object) => Ok(parts.clone()),
        Some(_) => Err(SetError::property(name, "it is a list of parts")),
        None => Ok(Vec::new()),
    };
    let text = list("textBody")?;
    let html = list("htmlBody")?;
    let attachments = list("attachments")?;
    if let Some(structure) = given("bodyStructure") {
        let is_alone = text.is_empty() && html.is_empty() && attachments.is_empty();
        return is_alone
            .then(|| structure.clone())
            .ok_or_else(|| SetError::property("bodyStructure", "it excludes the lists of parts"));
    }
    let single = |name, mut parts: Vec<Value>, media_type: &str| match &mut parts[..] {
        [] => Ok(None),
        [part] if part["type"].as_str().is_none_or(|own| is_of_type(own, media_type)) => {
            if !part["type"].as_str().is_some_and(|own| own.contains('/')) {
                part["type"] = media_type.into();
            }
            Ok(parts.pop())
        }
        _ => Err(SetError::property(name, format!("it has one part, of the type {media_type}"))),
    };
    let text = single("textBody", text, "text/plain")?;
    let html = single("htmlBody", html, "text/html")?;
    let is_embedded =
        |part: &Value| html.is_some() && part["cid"].is_string() && part["disposition"] != "attachment";
    let (embedded, mut attached): (Vec<_>, Vec<_>) = attachments.into_iter().partition(is_embedded);
    attached
        .iter_mut()
        .filter(|part| part["disposition"].is_null())
        .for_each(|part| part["disposition"] = "attachment".into());
    let html = multipart("related", html.into_iter().chain(embedded));
    let body = multipart("alternative", text.into_iter().chain(html));
    let body = body.or_else(|| attached.is_empty().then(|| json!({ "type": "text/plain", "partId": null })));
    Ok(multipart("mixed", body.into_iter().chain(attached)).unwrap_or_default())
}

fn is_of_type(given: &str, name: &str) -> bool {
    MediaType::parse(given, name).is_some_and(|given| given.name == name)
}

/// Returns a multipart of several parts, a single part itself, or nothing.
fn multipart(subtype: &str, parts: impl Iterator<Item = Value>) -> Option<Value> {
    let mut parts: Vec<_> = parts.into_iter().collect();
    match parts.len() {
        0 | 1 => parts.pop(),
        _ => Some(
            [("type", format!("multipart/{subtype}").into()), ("subParts", Value::from(parts))]
                .into_iter()
                .collect::<Value>(),
        ),
    }
}

/// Returns the blob of a part, and whether the part has it as a message, whose lines must end in CRLF.
fn blob_key(part: &Value) -> Option<(String, bool)> {
    let media_type = part["type"].as_str().and_then(|text| MediaType::parse(text, OCTETS));
    let is_message = media_type.is_some_and(|media_type| media_type.is_message());
    Some((part["blobId"].as_str()?.to_owned(), is_message))
}

/// Reads the blobs of all parts. Also returns the size of all their content, in which a blob may occur more than once.
async fn read_blobs(
    call: &Call<'_>,
    structure: &Value,
    values: Option<&Value>,
) -> Result<(Blobs, usize), Failure> {
    let mut blobs = Blobs::new();
    let mut missing = BTreeSet::new();
    let mut open = vec![structure];
    let mut bytes = 0;
    let mut count = 0;
    while let Some(part) = open.pop() {
        open.extend(part["subParts"].as_array().into_iter().flatten());
        let key = blob_key(part);
        if let Some((id, is_message)) =
            key.clone().filter(|key| !blobs.contains_key(key) && !missing.contains(&key.0))
        {
            match call.user.read_blob(&id, &call.memory).await.map_err(as_too_large)? {
                Some(mut content) => {
                    if is_message {
                        content = as_attached_message(content, &call.memory)?;
                    }
                    blobs.insert((id, is_message), content);
                }
                None => {
                    missing.insert(id);
                }
            }
        }
        let text = part["partId"].as_str().and_then(|id| values?[id]["value"].as_str()).map(str::len);
        bytes += key.and_then(|key| blobs.get(&key)).map(Bytes::len).or(text).unwrap_or(0);
        count += 1;
        if bytes > call.user.service.options.message_bytes_max || count > PARTS_MAX {
            return Err(SetError::bare("tooLarge").into());
        }
    }
    if missing.is_empty() {
        Ok((blobs, bytes))
    } else {
        Err(SetError::bare("blobNotFound").with("notFound", json!(missing)).into())
    }
}

struct Builder<'a> {
    values: &'a Value,
    blobs: &'a Blobs,
    service: &'a Service,
}

impl<'a> Builder<'a> {
    /// Returns a part, or what is wrong with it.
    fn part(&self, part: &Value) -> Result<MimePart<'a>, &'static str> {
        let members = part.as_object().ok_or("a part is an object")?;
        let text =
            |name| property::<Option<String>>(part, name).map_err(|_| "a property of a part is not a string");
        let name = text("name")?.as_deref().map(one_line);
        let (default, contents) = self.contents(part)?;
        let mut media_type = MediaType::parse(&text("type")?.unwrap_or_default(), default)
            .or_else(|| MediaType::parse("", default))
            .filter(|given| {
                matches!(contents, BodyPart::Binary(_))
                    || given.is_multipart() == matches!(contents, BodyPart::Multipart(_))
            })
            .ok_or("the type of a part does not fit its content")?;
        // An encapsulated message must not be encoded (RFC 2046 §5.2.1), so one that needs it is attached as a file.
        let is_message = media_type.is_message()
            && matches!(&contents, BodyPart::Binary(message) if is_plain_message(message));
        let is_multipart_file = media_type.is_multipart() && matches!(contents, BodyPart::Binary(_));
        if is_multipart_file || (media_type.is_message() && !is_message) {
            media_type.name = OCTETS.to_owned();
        }
        let parameter = match (&contents, text("charset")?) {
            (BodyPart::Multipart(_), _) => Some(("boundary", ids::hex("=_", &self.service.random::<12>()))),
            (BodyPart::Text(_), _) => Some(("charset", "utf-8".to_owned())),
            (BodyPart::Binary(_), charset) => {
                charset.filter(|charset| is_token(charset)).map(|charset| ("charset", charset))
            }
        };
        for (attribute, value) in parameter.into_iter().chain(name.clone().map(|name| ("name", name))) {
            media_type.parameters.insert(attribute.to_owned(), value);
        }
        let mut content_type = ContentType::new(media_type.name);
        for (attribute, value) in media_type.parameters {
            content_type = content_type.attribute(attribute, value);
        }
        let mut headers: Fields<'a> = vec![("Content-Type".into(), content_type.into())];
        if is_message {
            headers.push(("Content-Transfer-Encoding".into(), Raw::new("8bit").into()));
        }
        headers.extend(
            describing_fields(part, name)
                .ok_or("the disposition, cid, language or location of a part is invalid")?,
        );
        add_given_fields(members, &mut headers)?;
        Ok(MimePart { headers, contents })
    }

    /// Returns the content of a part, and the type that it has by default.
    fn contents(&self, part: &Value) -> Result<(&'static str, BodyPart<'a>), &'static str> {
        let children = part["subParts"].as_array().filter(|children| !children.is_empty());
        Ok(match (part["partId"].as_str(), blob_key(part), children) {
            (None, None, Some(children)) => {
                let parts = children.iter().map(|child| self.part(child)).collect::<Result<_, _>>()?;
                ("multipart/mixed", BodyPart::Multipart(parts))
            }
            (None, Some(key), None) => {
                (OCTETS, BodyPart::Binary(self.blobs.get(&key).map_or(&[][..], |blob| blob).into()))
            }
            (Some(id), None, None) => {
                let value = &self.values[id];
                let is_whole = value["isEncodingProblem"] != true && value["isTruncated"] != true;
                match value["value"].as_str() {
                    Some(text) if is_whole => ("text/plain", BodyPart::Text(text.into())),
                    _ => return Err("bodyValues lacks the whole value of a part"),
                }
            }
            (None, None, None) if part["type"] == "text/plain" => ("text/plain", BodyPart::Text("".into())),
            _ => return Err("a part has one of partId, blobId and subParts"),
        })
    }
}

/// Adds the `header:` properties of a part.
fn add_given_fields(members: &Object, headers: &mut Fields<'_>) -> Result<(), &'static str> {
    for (property, value) in
        members.iter().filter(|(name, value)| !PART_PROPERTIES.contains(&name.as_str()) && !value.is_null())
    {
        let header =
            HeaderProperty::parse(property).ok_or("a property of a part is unknown, or cannot be set")?;
        let is_same = |name: &str| name.eq_ignore_ascii_case(&header.field);
        if headers.iter().any(|(name, _)| is_same(name)) || DERIVED_FIELDS.into_iter().any(is_same) {
            return Err("a field of a part is given twice, or follows from its other properties");
        }
        let values = header.write(value).ok_or("the value of a part's field is invalid")?;
        headers.extend(values.into_iter().map(|value| (header.field.clone().into(), value)));
    }
    Ok(())
}

fn describing_fields(part: &Value, name: Option<String>) -> Option<Fields<'static>> {
    let text = |name| property::<Option<String>>(part, name).ok();
    let mut fields = Fields::new();
    if let Some(kind) = text("disposition")? {
        let disposition = ContentType::new(Some(kind).filter(|kind| is_token(kind))?.to_ascii_lowercase());
        fields.push((
            "Content-Disposition".into(),
            name.into_iter().fold(disposition, |field, name| field.attribute("filename", name)).into(),
        ));
    }
    let languages = Some(property::<Vec<String>>(part, "language").ok()?)
        .filter(|all| all.iter().all(|tag| is_token(tag)))?;
    let cid = text("cid")?.map(|cid| cid.trim_matches(['<', '>']).to_owned());
    let location = text("location")?;
    if !cid.iter().chain(&location).all(|word| is_word(word)) {
        return None;
    }
    let languages = (!languages.is_empty()).then(|| languages.join(", "));
    let raw = [
        ("Content-ID", cid.map(|cid| format!("<{cid}>"))),
        ("Content-Language", languages),
        ("Content-Location", location),
    ];
    fields.extend(raw.into_iter().filter_map(|(name, value)| Some((name.into(), Raw::new(value?).into()))));
    Some(fields)
}
