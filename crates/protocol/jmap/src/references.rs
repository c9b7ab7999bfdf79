//! References to the results of earlier calls (RFC 8620 §3.7).

use serde::Deserialize;
use serde_json::Value;

use crate::call::Arguments;
use crate::error::MethodError;
use crate::memory::Reservation;
use crate::request::Invocation;

/// The memory that each visited value counts as, which also bounds the time of a request's references.
const VISIT_BYTES: usize = 16;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference {
    result_of: String,
    name: String,
    path: String,
}

/// Replaces each argument whose name begins with `#` by the value that it refers to.
pub(crate) fn resolve(
    mut arguments: Arguments,
    earlier: &[Invocation],
    memory: &mut Reservation,
) -> Result<Arguments, MethodError> {
    let names: Vec<_> =
        arguments.keys().filter_map(|name| name.strip_prefix('#')).map(str::to_owned).collect();
    for name in names {
        if arguments.contains_key(&name) {
            return Err(MethodError::arguments(format!(
                "{name:.100} is given both as a value and as a reference"
            )));
        }
        let reference = arguments.remove(&format!("#{name}")).unwrap_or_default();
        let reference: Reference =
            serde_json::from_value(reference).map_err(|error| invalid(&error.to_string()))?;
        let response = earlier.iter().find(|(_, _, id)| *id == reference.result_of);
        let response = response
            .filter(|(name, _, _)| *name == reference.name)
            .ok_or_else(|| invalid("there is no such response"))?;
        arguments.insert(name, evaluate(&response.1, &reference.path, memory)?);
    }
    Ok(arguments)
}

fn invalid(description: &str) -> MethodError {
    MethodError::new("invalidResultReference", description.to_owned())
}

/// Evaluates a JSON Pointer (RFC 6901), in which `*` maps over an array and flattens the results.
fn evaluate(root: &Value, path: &str, memory: &mut Reservation) -> Result<Value, MethodError> {
    let missing = || invalid("the path names nothing in the response");
    let mut tokens = path.split('/');
    tokens.next().filter(|first| first.is_empty()).ok_or_else(missing)?;
    let mut values = vec![root];
    let mut is_mapped = false;
    for token in tokens {
        let name = unescape(token);
        let mut next = Vec::new();
        for value in values {
            match value {
                Value::Array(items) if token == "*" => {
                    next.extend(items);
                    is_mapped = true;
                }
                Value::Array(items) => {
                    let index = token.parse::<usize>().ok().filter(|index| index.to_string() == token);
                    next.push(index.and_then(|index| items.get(index)).ok_or_else(missing)?);
                }
                other => next.push(other.get(&name).ok_or_else(missing)?),
            }
        }
        memory.grow(next.len() * VISIT_BYTES)?;
        values = next;
    }
    values.iter().try_for_each(|value| memory.keep(value))?;
    if !is_mapped {
        return values.pop().cloned().ok_or_else(missing);
    }
    let flat = values
        .into_iter()
        .flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice));
    Ok(flat.cloned().collect())
}

/// Returns the name that a token of a JSON Pointer stands for.
pub(crate) fn unescape(token: &str) -> String {
    token.replace("~1", "/").replace("~0", "~")
}
