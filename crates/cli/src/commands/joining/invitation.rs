//! An invitation as one line of text.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rpc::IssuedInvitation;

/// Names the format.
const PREFIX: &str = "facteur-invitation-1:";
/// Occurs neither in an address nor in PEM.
const SEPARATOR: &str = "\0";

pub(super) fn encode(invitation: &IssuedInvitation) -> String {
    let IssuedInvitation { name, address, authorities, certificate, key } = invitation;
    // The final empty field shows that the line is complete.
    let fields =
        [name.as_str(), address.as_str(), authorities.as_str(), certificate.as_str(), key.as_str(), ""];
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(fields.join(SEPARATOR)))
}

/// Ignores the white space that copying from a terminal may add.
pub(super) fn decode(text: &str) -> Option<IssuedInvitation> {
    let line: String = text.split_whitespace().collect();
    let decoded = String::from_utf8(URL_SAFE_NO_PAD.decode(line.strip_prefix(PREFIX)?).ok()?).ok()?;
    let fields: Vec<String> = decoded.split(SEPARATOR).map(str::to_owned).collect();
    let [name, address, authorities, certificate, key, _] = <[String; 6]>::try_from(fields).ok()?;
    Some(IssuedInvitation { name, address, authorities, certificate, key })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_line_is_accepted_and_a_cut_one_is_not() {
        let [name, address, authorities, certificate, key] =
            ["node-2", "host-1:7700", "a\n", "b\n", "c\n"].map(str::to_owned);
        let line = encode(&IssuedInvitation { name, address, authorities, certificate, key });
        let wrapped = format!(" {}\r\n{}\n", &line[..30], &line[30..]);
        assert_eq!(decode(&wrapped).as_ref().map(encode), Some(line.clone()));
        assert!((0..line.len()).all(|length| decode(&line[..length]).is_none()));
    }
}
