//! Invariants for arbitrary client input before login. The fuzz target and the corpus test of the `auth` crate include
//! this file.

use bytes::Bytes;
use mailstore::ports::ChannelBinding;
use sasl::{
    DecoyCredentials, Exchange, ExchangeOptions, Failure, HashParameters, Limits, Mechanism, NameRules,
    PasswordLocation, Secret, ServerNonce, Step, Verifiers, claimed_names,
};

/// Returns the rules for parsing login names.
fn names() -> NameRules {
    NameRules { master_separator: Some('*'), default_domain: Some("example.org".into()) }
}

/// Checks that nothing panics, that authentication never succeeds (the only user has no password), and that a router
/// would see the same user that is looked up. The first byte selects the mechanism and whether the user exists; the
/// rest are the client's messages, one per line.
pub fn exchange(data: &[u8]) {
    let Some((choice, bytes)) = data.split_first() else {
        return;
    };
    let mechanism = Mechanism::ALL
        .into_iter()
        .cycle()
        .nth(usize::from(choice & 3) + usize::from(choice & 8) / 2)
        .unwrap_or(Mechanism::Plain);
    let known = (choice & 4 != 0).then(|| PasswordLocation::Local(Verifiers::default()));
    let mut exchange = Exchange::new(options(mechanism));
    for (index, message) in bytes.split(|&byte| byte == b'\n').take(4).enumerate() {
        let mut step = exchange.message(message);
        let named = match &step {
            Step::LookUp(name) => Some(name),
            Step::VerifyExternal(proof) => proof.named.as_ref(),
            _ => None,
        };
        if let (0, Some(name)) = (index, named) {
            let routed = claimed_names(mechanism, message, &names());
            let routed = routed.and_then(|named| sasl::login_name(&named.user).ok());
            assert_eq!(routed.as_ref(), Some(name), "the router sees the same user");
        }
        while let Some(next) = answer(&mut exchange, &step, known.as_ref()) {
            step = next;
        }
        assert!(!matches!(step, Step::Done(_)), "authentication never succeeds");
    }
}

/// Performs the step that the exchange requests, unless it involves the client.
fn answer(exchange: &mut Exchange, step: &Step, known: Option<&PasswordLocation>) -> Option<Step> {
    match step {
        Step::LookUp(_) => Some(exchange.lookup_result(known)),
        Step::Verify(check) => Some(exchange.verdict(check.run())),
        Step::VerifyExternal(_) => {
            Some(exchange.credential_rejected(Failure::Certificate, Some(Bytes::from_static(b"why"))))
        }
        Step::AskSource(_) | Step::Challenge(_) | Step::Done(_) | Step::Failed(_) => None,
    }
}

fn options(mechanism: Mechanism) -> ExchangeOptions {
    let cheap = HashParameters { argon2_kib: 8, argon2_passes: 1, argon2_lanes: 1, scram_iterations: 4096 };
    let bound = Bytes::from_static(b"channel");
    ExchangeOptions {
        mechanism,
        binding: ChannelBinding { tls_exporter: Some(bound.clone()), tls_server_end_point: Some(bound) },
        nonce: ServerNonce::new([7; 18]),
        decoy: DecoyCredentials::new(Secret::new([9; 32]), cheap)
            .expect("invariant: the parameters are in bounds"),
        limits: Limits::default(),
        names: names(),
    }
}
