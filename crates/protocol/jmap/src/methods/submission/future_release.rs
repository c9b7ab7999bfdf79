//! The envelope parameters that schedule a message (RFC 4865).

use std::time::Duration;

use mailstore::time::Timestamp;
use serde_json::{Value, json};

use crate::dates;
use crate::error::SetError;
use crate::login::User;
use crate::methods::standard::Object;

const DELAY_MAX: Duration = Duration::from_hours(366 * 24);

/// Returns the account's capability for sending (RFC 8621 §1.3.2).
pub(crate) fn capability(user: &User) -> Value {
    let seconds = DELAY_MAX.as_secs();
    let latest = dates::utc(user.service.now() + seconds.cast_signed());
    json!({ "maxDelayedSend": seconds, "submissionExtensions": { "FUTURERELEASE": [seconds.to_string(), latest] } })
}

/// Removes `HOLDFOR` or `HOLDUNTIL` from the parameters of a sender, and returns the time that it gives, unless that has passed.
pub(super) fn take(parameters: Option<&mut Object>, now: Timestamp) -> Result<Option<Timestamp>, SetError> {
    let Some(parameters) = parameters else {
        return Ok(None);
    };
    let mut times = Vec::new();
    parameters.retain(|name, value| {
        times.push(match name.to_ascii_uppercase().as_str() {
            "HOLDFOR" => value
                .as_u64()
                .or_else(|| value.as_str()?.parse().ok())
                .map(|seconds| now.after(Duration::from_secs(seconds))),
            "HOLDUNTIL" => value
                .as_str()
                .and_then(dates::parse)
                .map(|date| Timestamp(date.unix_seconds.max(0).cast_unsigned() * 1000)),
            _ => return true,
        });
        false
    });
    match times[..] {
        [] => Ok(None),
        [Some(time)] if time <= now.after(DELAY_MAX) => Ok((time > now).then_some(time)),
        [Some(_)] => Err(SetError::property("envelope", "the delay exceeds `maxDelayedSend`")),
        _ => Err(SetError::property(
            "envelope",
            "give either HOLDFOR in seconds, or HOLDUNTIL as a date with its time and offset",
        )),
    }
}
