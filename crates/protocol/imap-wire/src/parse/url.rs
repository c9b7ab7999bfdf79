//! GENURLAUTH, RESETKEY and URLFETCH.

use crate::command::{Addressing, CommandBody, FetchedUrl, ResetKey, UrlContent, UrlToSign};
use crate::error::WireError;
use crate::parse::context::{Context, Parsed, expect, expected, fail};
use crate::parse::mailbox::mailbox;
use crate::parse::session::typed_atom;
use crate::parse::strings::{astring, exact, keyword, sp, sp_before};

const URL: &str = "a URL";
const MECHANISM: &str = "a mechanism such as INTERNAL";
const ITEM: &str = "BODY, BINARY or BODYPARTSTRUCTURE";
/// Maximum number of URLs or mechanisms in one command.
const ELEMENTS_MAX: usize = 100;

/// `genurlauth = "GENURLAUTH" 1*(SP url-rump SP mechanism)` (RFC 4467 §9)
pub(crate) fn gen_url_auth<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, urls) = each(context, URL, input, |input| {
        let (rest, url) = url(context, input)?;
        let (rest, ()) = sp_before(context, MECHANISM, rest)?;
        let (rest, mechanism) = typed_atom(MECHANISM, rest)?;
        Ok((rest, UrlToSign { url, mechanism }))
    })?;
    Ok((rest, CommandBody::GenUrlAuth(urls)))
}

/// `resetkey = "RESETKEY" [SP mailbox *(SP mechanism)]` (RFC 4467 §9)
pub(crate) fn reset_key<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let mut reset = ResetKey { mailbox: None, mechanisms: Vec::new() };
    if is_end(input) {
        return Ok((input, CommandBody::ResetKey(reset)));
    }
    let (rest, ()) = sp(context, input)?;
    let (mut rest, name) = mailbox(context, rest)?;
    reset.mailbox = Some(name);
    if !is_end(rest) {
        (rest, reset.mechanisms) = each(context, MECHANISM, rest, |input| typed_atom(MECHANISM, input))?;
    }
    Ok((rest, CommandBody::ResetKey(reset)))
}

/// `urlfetch = "URLFETCH" 1*(SP url-full)` (RFC 4467 §9), each of which may be a `url-fetch-ext` (RFC 5524 §5)
pub(crate) fn url_fetch<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, urls) = each(context, URL, input, |input| match input.first() {
        Some(b'(') => extended(context, input),
        _ => {
            let (rest, url) = url(context, input)?;
            let fetched = FetchedUrl { url, structure: false, content: None };
            Ok((rest, fetched))
        }
    })?;
    Ok((rest, CommandBody::UrlFetch(urls)))
}

/// `url-fetch-ext = "(" url-full *(SP url-fetch-param) ")"` (RFC 5524 §5). Each item may occur once, and BODY and
/// BINARY are mutually exclusive (RFC 5524 §3).
fn extended<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, FetchedUrl> {
    let (rest, ()) = exact("(", input)?;
    let (mut rest, url) = url(context, rest)?;
    let mut fetched = FetchedUrl { url, structure: false, content: None };
    while !rest.starts_with(b")") {
        let (item, ()) = sp_before(context, ITEM, rest)?;
        if let Ok((after, ())) = keyword("BODYPARTSTRUCTURE")(item)
            && !fetched.structure
        {
            fetched.structure = true;
            rest = after;
            continue;
        }
        let form = |form: UrlContent| Some((keyword(form.name())(item).ok()?.0, form));
        match UrlContent::ALL.into_iter().find_map(form) {
            Some((after, form)) if fetched.content.is_none() => {
                fetched.content = Some(form);
                rest = after;
            }
            Some(_) => return Err(expected(item, "only one of BODY and BINARY")),
            None => return Err(expected(item, ITEM)),
        }
    }
    let (rest, ()) = exact(")", rest)?;
    Ok((rest, fetched))
}

/// `url-full = astring`, `url-rump = astring` (RFC 4467 §9)
fn url<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Vec<u8>> {
    let (rest, url) = expect(URL, input, |input| astring(context, input))?;
    Ok((rest, url.into_owned()))
}

/// `1*(SP item)`, up to the end of the command.
fn each<'a, T>(
    context: &Context,
    what: &'static str,
    input: &'a [u8],
    item: impl Fn(&'a [u8]) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    let (mut rest, ()) = sp_before(context, what, input)?;
    let mut items = Vec::new();
    loop {
        let (after, next) = item(rest)?;
        items.push(next);
        if items.len() > ELEMENTS_MAX {
            return Err(fail(rest, WireError::TooManyElements));
        }
        if is_end(after) {
            return Ok((after, items));
        }
        (rest, ()) = sp(context, after)?;
    }
}

fn is_end(rest: &[u8]) -> bool {
    rest.trim_ascii().is_empty()
}
