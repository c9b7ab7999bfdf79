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
fn lasting_token_is_overdue_from_its_last_quarter_until_a_week_after_its_end() {
    let day = |number: u64| Timestamp(number * 86_400_000);
    for (name, days, expected) in [
        ("portal", 90, 68..97),
        ("portal", 30, 23..37),
        ("portal", 365, 336..372),
        ("portal", 29, 0..0),
        ("portal:customer", 90, 0..0),
    ] {
        let token = ApiToken { expires: day(days), ..token(name, 1, 0) };
        let overdue: Vec<_> = (0..400).filter(|now| token.is_overdue(day(*now))).collect();
        assert_eq!(overdue, expected.collect::<Vec<_>>(), "{name} {days}");
    }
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
        (AdminRole::ReadOnly, API_TOKENS_MAX + 1, Err(Rejection::TooManyTokens)),
    ] {
        let token = ApiToken { role, domains: domains(count), ..token("portal", 1, 0) };
        assert_eq!(add(&mut Some(one_node(1)), token), expected, "{role:?}");
    }
}

#[test]
fn tokens_round_trip() {
    let mut topology = Some(one_node(1));
    let token = token("portal", 1, 5);
    for command in [Command::AddApiToken(token.clone()), Command::RevokeApiToken("portal".to_owned())] {
        assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }
    assert_eq!(add(&mut topology, token), Ok(()));
    let topology = topology.expect("a topology");
    assert_eq!(decode_topology(encode_topology(&topology)), Ok(topology));
}

/// Returns a topology with the token `portal`, whose hash is 1.
fn with_portal(role: AdminRole, count: usize) -> Option<Topology> {
    let mut topology = Some(one_node(1));
    add(&mut topology, ApiToken { role, domains: domains(count), ..token("portal", 1, 0) }).expect("added");
    topology
}

fn issue(topology: &mut Option<Topology>, issuer: u8, token: ApiToken) -> Result<(), Rejection> {
    let command = Command::IssueApiToken(ApiTokenHash([issuer; 32]), token);
    assert_eq!(decode_command(encode_command(&command)).as_ref(), Ok(&command));
    apply(topology, command).map(drop)
}

fn admin(name: &str, hash: u8) -> ApiToken {
    ApiToken { role: AdminRole::DomainAdmin, ..token(name, hash, 0) }
}

#[test]
fn issued_token_never_exceeds_its_issuer() {
    let plain = || token("portal:desk", 2, 0);
    for (issued, expected) in [
        (plain(), Ok(())),
        (ApiToken { domains: domains(2), ..plain() }, Err(Rejection::BeyondIssuer)),
        (ApiToken { domains: domains(0), ..plain() }, Err(Rejection::BeyondIssuer)),
        (
            ApiToken { role: AdminRole::SiteAdmin, domains: domains(0), ..plain() },
            Err(Rejection::BeyondIssuer),
        ),
        (token("portal:desk", 2, 1), Err(Rejection::BeyondIssuer)),
        (token("desk", 2, 0), Err(Rejection::Invalid)),
        (token("other:desk", 2, 0), Err(Rejection::Invalid)),
    ] {
        assert_eq!(
            issue(&mut with_portal(AdminRole::DomainAdmin, 1), 1, issued.clone()),
            expected,
            "{issued:?}"
        );
    }
    assert_eq!(issue(&mut with_portal(AdminRole::HelpDesk, 1), 1, plain()), Err(Rejection::BeyondIssuer));
    assert_eq!(add(&mut with_portal(AdminRole::SiteAdmin, 0), plain()), Err(Rejection::Invalid));
}

#[test]
fn revocation_takes_all_descendants_and_nothing_else() {
    let topology = &mut with_portal(AdminRole::SiteAdmin, 0);
    for (issuer, name, hash) in
        [(1, "portal:a", 2), (1, "portal:ab", 3), (2, "portal:a:b", 4), (4, "portal:a:b:c", 5)]
    {
        assert_eq!(issue(topology, issuer, admin(name, hash)), Ok(()), "{name}");
    }
    assert_eq!(issue(topology, 5, admin("portal:a:b:c:d", 6)), Err(Rejection::TooManyIssued));
    apply(topology, Command::RevokeApiToken("portal:a".to_owned())).expect("revoked");
    let names = topology.iter().flat_map(|known| known.api_tokens.values()).map(|token| &token.name);
    assert!(names.eq(["portal", "portal:ab"]));
    assert_eq!(issue(topology, 4, admin("portal:a:b:late", 7)), Err(Rejection::NoSuchToken));
}

#[test]
fn customer_cannot_fill_the_topology() {
    let topology = &mut with_portal(AdminRole::DomainAdmin, 1);
    issue(topology, 1, admin("portal:a", 2)).expect("issued");
    let mut more = |number: u8| issue(topology, 2, admin(&format!("portal:a:{number}"), number));
    assert!((3..22).all(|number| more(number) == Ok(())));
    assert_eq!(more(22), Err(Rejection::TooManyIssued));
}
