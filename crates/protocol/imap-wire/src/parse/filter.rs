//! FILTER (draft-bosch-imap-filter-sieve §7).

use crate::command::{Addressing, CommandBody, Filter, FilterScripts};
use crate::parse::context::{Context, Parsed, expect, expected};
use crate::parse::search::options_and_program;
use crate::parse::strings::{astring, atom, keyword, sp_before, string};

/// The script selectors, for error messages.
const SCRIPTS: &str = "DELIVERY, PERSONAL, GLOBAL or SCRIPT";

/// `filter = "FILTER" SP filter-spec [SP "CHARSET" SP astring] 1*(SP search-key)`
pub(crate) fn filter<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, "SIEVE", input)?;
    let (rest, ()) = expect("SIEVE", rest, keyword("SIEVE"))?;
    let (rest, ()) = sp_before(context, SCRIPTS, rest)?;
    let (after, scripts) = filter_scripts(context, rest)?;
    let (rest, search) = options_and_program(context, addressing, after)?;
    if search.returns.is_some() {
        return Err(expected(after, "a search key such as UNSEEN"));
    }
    Ok((rest, CommandBody::Filter(Filter { scripts, search })))
}

/// `filter-spec = "SIEVE" SP "DELIVERY" / "SIEVE" SP "PERSONAL" sieve-name / "SIEVE" SP "GLOBAL" sieve-name / "SIEVE"
/// SP "SCRIPT" sieve-literal`, from after `SIEVE`. The draft's examples have a space before the last part, which its
/// grammar omits.
fn filter_scripts<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, FilterScripts> {
    let (rest, word) = expect(SCRIPTS, input, atom)?;
    match word.to_ascii_uppercase().as_slice() {
        b"DELIVERY" => Ok((rest, FilterScripts::Delivery)),
        b"PERSONAL" => script_name(context, rest).map(|(rest, name)| (rest, FilterScripts::Personal(name))),
        b"GLOBAL" => script_name(context, rest).map(|(rest, name)| (rest, FilterScripts::Global(name))),
        b"SCRIPT" => {
            let (rest, ()) = sp_before(context, "a script", rest)?;
            let (rest, script) =
                expect("a script in quotes or as a literal", rest, |input| string(context, input))?;
            Ok((rest, FilterScripts::Script(script.into_owned())))
        }
        _ => Err(expected(input, SCRIPTS)),
    }
}

/// `sieve-name = astring`, with the space before it. It is in UTF-8 as in RFC 5804 §1.6.
fn script_name<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, String> {
    const NAME: &str = "the name of a script";
    let (start, ()) = sp_before(context, NAME, input)?;
    let (rest, name) = expect(NAME, start, |input| astring(context, input))?;
    match String::from_utf8(name.into_owned()) {
        Ok(name) if !name.is_empty() => Ok((rest, name)),
        _ => Err(expected(start, NAME)),
    }
}
