use super::*;
use crate::codec::{decode_command, decode_topology, encode_command, encode_topology};
use crate::testing::one_node;
use crate::{Command, apply};

fn token(name: &str, hash: u8, created: u64) -> ApiToken {
    ApiToken {
        name: name.to_owned(),
        hash: ApiTokenHash([hash; 32]),
        role: AdminRole::HelpDesk,
        domains: domains(1),
        created: Timestamp(created),
        expires: Timestamp(created + 10),
    }
}

fn domains(count: usize) -> BTreeSet<DomainName> {
    let names = (0..count).map(|number| DomainName::parse(&format!("d{number}.example")));
    names.map(|name| name.expect("a domain")).collect()
}

fn add(topology: &mut Option<Topology>, token: ApiToken) -> Result<(), Rejection> {
    apply(topology, Command::AddApiToken(token)).map(drop)
}

#[test]
fn name_is_taken_until_its_token_expires_or_is_revoked() {
    let topology = &mut Some(one_node(1));
    assert_eq!(add(topology, token("portal", 1, 0)), Ok(()));
    assert_eq!(add(topology, token("portal", 1, 0)), Ok(()), "a retry");
    assert_eq!(add(topology, token("portal", 2, 9)), Err(Rejection::TokenExists));
    assert_eq!(add(topology, token("portal", 2, 10)), Ok(()));
    let hashes = topology.iter().flat_map(|known| known.api_tokens.keys());
    assert!(hashes.eq([&ApiTokenHash([2; 32])]));
    let mut revoke = || apply(topology, Command::RevokeApiToken("portal".to_owned())).map(drop);
    assert_eq!([revoke(), revoke()], [Ok(()), Err(Rejection::NoSuchToken)]);
}

#[test]
fn scope_must_fit_the_role_and_the_limit() {
    for (role, count, expected) in [
        (AdminRole::DomainAdmin, 0, Err(Rejection::Invalid)),
        (AdminRole::SiteAdmin, 1, Err(Rejection::Invalid)),
        (AdminRole::ReadOnly, API_TOKENS_MAX, Ok(())),
        (
            AdminRole::ReadOnly,
            API_TOKENS_MAX + 1,
            Err(Rejection::TooManyTokens),
        ),
    ] {
        let token = ApiToken {
            role,
            domains: domains(count),
            ..token("portal", 1, 0)
        };
        assert_eq!(add(&mut Some(one_node(1)), token), expected, "{role:?}");
    }
}

#[test]
fn tokens_round_trip() {
    let mut topology = Some(one_node(1));
    let token = token("portal", 1, 5);
    for command in [
        Command::AddApiToken(token.clone()),
        Command::RevokeApiToken("portal".to_owned()),
    ] {
        assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }
    assert_eq!(add(&mut topology, token), Ok(()));
    let topology = topology.expect("a topology");
    assert_eq!(decode_topology(encode_topology(&topology)), Ok(topology));
}
