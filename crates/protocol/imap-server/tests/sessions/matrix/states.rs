//! Each command in each state (RFC 3501 §3 and §6).

use testkit::transcript::Peer;

use super::account::Account;
use super::commands::{Fact, LINES, Line, Permitted};
use super::report;
use crate::support::{Server, is_ok, local_options, tagged};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    NotAuthenticated,
    Authenticated,
    /// A mailbox was opened by EXAMINE.
    Examined,
    Selected,
}

impl State {
    const ALL: [Self; 4] = [Self::NotAuthenticated, Self::Authenticated, Self::Examined, Self::Selected];

    async fn enter(self, server: &Server) -> Peer {
        match self {
            Self::NotAuthenticated => server.greeted().await,
            Self::Authenticated => server.logged_in().await,
            Self::Selected => server.selected().await,
            Self::Examined => {
                let mut peer = server.logged_in().await;
                let examine = peer.command("in", "EXAMINE INBOX").await;
                assert!(is_ok(&examine), "{examine:?}");
                peer
            }
        }
    }

    /// Returns how a command's response starts.
    fn expected_status(self, line: &Line) -> &'static str {
        let has_mailbox = matches!(self, Self::Examined | Self::Selected);
        let permitted = match line.permitted {
            Permitted::Anywhere => true,
            Permitted::BeforeLogin => self == Self::NotAuthenticated,
            Permitted::AfterLogin => self != Self::NotAuthenticated,
            Permitted::Selected => has_mailbox,
        };
        let needs_select = line.has(Fact::Removes) || line.has(Fact::ReadWrite);
        if !permitted {
            "BAD"
        } else if needs_select && self == Self::Examined {
            "NO [READ-ONLY]"
        } else {
            line.expected_status()
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_command_is_accepted_only_in_its_states() {
    let mut failures = Vec::new();
    for state in State::ALL {
        for (line, variant) in LINES
            .iter()
            .flat_map(|line| line.variants("2", "Work").into_iter().map(move |variant| (line, variant)))
        {
            let account = Account::new(local_options(), "Work").await;
            let mut peer = state.enter(&account.server).await;
            let reply = peer.command("a", &variant.text).await;
            let expected = format!("a {}", state.expected_status(line));
            if !tagged(&reply).starts_with(&expected) {
                failures.push(format!("{state:?}, {}: not {expected}: {reply:?}", variant.text));
            }
        }
    }
    report(&failures);
}

/// RFC 3501 §6.3.2: a session cannot permanently change a mailbox opened by EXAMINE.
#[tokio::test(start_paused = true)]
async fn no_command_changes_a_mailbox_opened_by_examine() {
    let mut failures = Vec::new();
    for variant in LINES.iter().flat_map(|line| line.variants("2", "Work")) {
        let mut account = Account::new(local_options(), "Work").await;
        let before = account.change("UID FETCH 1:* FLAGS").await;
        let mut peer = State::Examined.enter(&account.server).await;
        peer.command("a", &variant.text).await;
        let after = account.change("UID FETCH 1:* FLAGS").await;
        if before != after {
            failures.push(format!("{}: {before:?} became {after:?}", variant.text));
        }
    }
    report(&failures);
}
