//! Recovers the senders that forwarders have wrapped by the Sender Rewriting Scheme.

/// Returns the domain and the local part in `SRS0=hash=time=domain=local`, which a second forwarder turns into
/// `SRS1=hash=first==hash=time=domain=local`.
pub(crate) fn unwrap(local: &str) -> Option<(&str, &str)> {
    let (tag, rest) = local.split_at_checked("SRS0".len())?;
    let wrapped = match tag.to_ascii_uppercase().as_str() {
        "SRS0" => rest,
        "SRS1" => rest.get(1..)?.splitn(3, '=').nth(2)?,
        _ => return None,
    };
    wrapped.strip_prefix(['=', '+', '-'])?.splitn(3, '=').nth(2)?.split_once('=')
}

/// Returns the original of a wrapped address.
pub(crate) fn original(address: &str) -> Option<String> {
    let (domain, local) = unwrap(address.rsplit_once('@')?.0)?;
    Some(format!("{local}@{domain}"))
}
