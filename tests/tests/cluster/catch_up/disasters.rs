//! Any sequence of disasters ends with every saved message, once, under its EMAILID and in its thread.

use std::collections::BTreeMap;

use cluster_tests::{Scratch, Server, ServerOptions, wait};
use rand::SeedableRng;
use rand::seq::SliceRandom;

use super::job::identities;
use super::{ALICE, add, back_up, deliver, id_of, revert, revert_and, run, saving_to, start, take_snapshot};

#[derive(Clone, Copy, Debug)]
enum Disaster {
    /// A revert, and a crash at the beginning of its catch-up.
    Crash,
    /// A revert, after which mail arrives while the backup is away.
    Outage,
    /// The same, and the operator does without the backup before it returns.
    GiveUp,
    /// Only the backup is left.
    Loss,
}

#[test]
fn every_saved_message_returns_once() {
    let seeds = std::env::var("FACTEUR_SEEDS").map_or(1, |seeds| seeds.parse().expect("a number"));
    for seed in 0..seeds {
        let mut disasters = [Disaster::Crash, Disaster::Outage, Disaster::GiveUp, Disaster::Loss];
        disasters.shuffle(&mut rand::rngs::StdRng::seed_from_u64(seed));
        play(&disasters);
    }
}

/// The identities of each account's messages.
type Model = BTreeMap<String, Vec<String>>;

fn accept(server: &Server, user: &str, model: &mut Model) {
    assert_eq!(deliver(server, user, &format!("after {}", model.values().flatten().count())), 250);
    model.entry(user.to_owned()).or_default().extend(identities(server, user).pop());
}

fn play(disasters: &[Disaster]) {
    let scratch = Scratch::new();
    let mut server = start(&scratch);
    let mut model = Model::new();
    for (round, disaster) in disasters.iter().enumerate() {
        let snapshot = take_snapshot(&mut server);
        let new = format!("new{round}@example.org");
        add(&server, &new);
        accept(&server, ALICE, &mut model);
        accept(&server, &new, &mut model);
        match disaster {
            Disaster::Crash => {
                revert(&mut server, &snapshot);
                server.kill();
                server.restart();
            }
            Disaster::Outage | Disaster::GiveUp => revert_and(&mut server, &snapshot, &scratch, |server| {
                assert_eq!(deliver(server, &new, "deferred") / 100, 4);
                accept(server, ALICE, &mut model);
                if matches!(disaster, Disaster::GiveUp) {
                    run(server, "backup catch-up --give-up --yes");
                }
            }),
            Disaster::Loss => {
                let id = id_of(&server);
                server.stop();
                server = Server::start_process(saving_to(ServerOptions::default(), &scratch));
                run(&server, &format!("restore --all --from {id}"));
            }
        }
        wait::until("the new account", || {
            server.administer(&["account", "show", &new], "").status.success().then_some(())
        });
        run(&server, "backup catch-up --yes");
        for (user, expected) in &mut model {
            let mut found = identities(&server, user);
            found.sort();
            expected.sort();
            assert_eq!(found, *expected, "{user} in round {round} of {disasters:?}");
        }
        back_up(&server);
    }
}
