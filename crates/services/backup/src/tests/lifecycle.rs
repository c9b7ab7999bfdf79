//! Property test: whatever happens to an account between two runs, each of its addresses leads to its last saved state.

use std::collections::{BTreeMap, BTreeSet};

use mailstore::account::{Credentials, NewAccount, QuotaLimits};
use mailstore::address::Address;
use mailstore::command::AccountCommand;
use mailstore::forwarding::ForwardingCommand;
use mailstore::time::Timestamp;
use mailstore::{AccountId, GroupId};
use mailstore_engine::read;
use proptest::collection::vec;
use proptest::prelude::*;

use super::replica::{Operation, Replica, account};
use super::{block_on, repository};
use crate::archive::LogArchive;
use crate::save::{Progress, Scope};

/// Each step but a run concerns the newest account, or creates one if that has been purged.
#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    CreateTeam,
    Deliver,
    Rename,
    Convert,
    Remove,
    BringBack,
    /// Is rejected unless the account has been removed.
    Purge,
    RemoveAndPurge,
    Run,
}

const STEPS: [Step; 10] = {
    use Step::*;
    [Create, CreateTeam, Deliver, Rename, Convert, Remove, BringBack, Purge, RemoveAndPurge, Run]
};

#[derive(Default)]
struct Model {
    replica: Replica,
    current: Option<AccountId>,
    last_states: BTreeMap<AccountId, u128>,
    /// No address is used twice.
    owners: BTreeMap<Address, AccountId>,
    count: u8,
}

fn make_team(creates: Option<Address>) -> AccountCommand {
    let targets = BTreeSet::from([Address::parse("target@example.net").expect("an address").into()]);
    AccountCommand::Forwarding(ForwardingCommand::MakeTeam { creates, targets, is_from_source: false })
}

impl Model {
    fn change(&mut self, id: AccountId, command: AccountCommand) {
        self.current = None;
        if let Some(hash) = self.replica.change(id, command) {
            self.last_states.insert(id, hash);
            self.current = Some(id);
        }
    }

    fn take(&mut self, step: Step) {
        self.count += 1;
        let address = Address::parse(&format!("name-{}@example.org", self.count)).expect("an address");
        let remove = AccountCommand::Remove { purge_after: Timestamp(0) };
        match (step, self.current) {
            (Step::Run, _) => {}
            (Step::CreateTeam, _) => {
                self.owners.insert(address.clone(), account(self.count));
                self.change(account(self.count), make_team(Some(address)));
            }
            (Step::Create, _) | (_, None) => {
                self.owners.insert(address.clone(), account(self.count));
                let new = NewAccount {
                    address,
                    credentials: Credentials::default(),
                    limits: QuotaLimits::default(),
                    mailboxes: Vec::new(),
                };
                self.change(account(self.count), AccountCommand::Create(new));
            }
            (Step::Deliver, Some(id)) => {
                self.replica.act(id, &Operation::Append(address.to_string(), 3));
                self.last_states
                    .extend(self.replica.state_hash_at(id, Timestamp(u64::MAX)).map(|hash| (id, hash)));
            }
            (Step::Rename, Some(id)) => {
                self.owners.insert(address.clone(), id);
                self.change(id, AccountCommand::SetAddress(address));
            }
            (Step::Convert, Some(id)) => self.change(id, make_team(None)),
            (Step::Remove, Some(id)) => self.change(id, remove),
            (Step::BringBack, Some(id)) => self.change(id, AccountCommand::Restore),
            (Step::Purge, Some(id)) => self.change(id, AccountCommand::Purge),
            (Step::RemoveAndPurge, Some(id)) => {
                self.change(id, remove);
                self.change(id, AccountCommand::Purge);
                assert_eq!(self.current, None);
            }
        }
    }
}

async fn check(steps: &[Step]) {
    let (repository, _) = repository(None).await;
    let files = repository.group(GroupId(1));
    let mut model = Model::default();
    let mut archive = LogArchive::open(files.clone(), &model.replica).await.expect("opened");
    for step in [Step::Run].iter().chain(steps) {
        model.take(*step);
        archive.take(&model.replica).await.expect("taken");
        archive.write(&model.replica).await.expect("written");
        if matches!(step, Step::Run) {
            files
                .save(archive.line(), Scope::Group, &model.replica, &Progress::default())
                .await
                .expect("saved");
            model.replica.wait(1);
        }
    }
    for (address, id) in &model.owners {
        assert_eq!(repository.owners_of(address, None).await.expect("known"), [*id], "{address}");
    }
    for (id, hash) in &model.last_states {
        let (found, state) = repository.account_at(*id, None).await.expect("found");
        assert_eq!(read::state_hash(&found.rows).expect("valid rows"), *hash, "{id}");
        assert!(found.damage.is_empty() && !found.is_truncated, "{:?}", found.damage);
        let mut bodies = Vec::new();
        read::live_blobs(&found.rows, &mut |blob| bodies.push(blob)).expect("valid rows");
        assert!(state.bodies(&bodies).await.expect("read").iter().all(Option::is_some), "{id}");
    }
}

#[test]
fn purged_account_has_the_mail_that_came_after_its_last_run() {
    use Step::*;
    block_on(check(&[Create, Deliver, Run, Deliver, Rename, RemoveAndPurge]));
    block_on(check(&[Create, Deliver, Rename, Deliver, RemoveAndPurge, Run, Run]));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn every_address_leads_to_the_last_saved_state(steps in vec(prop::sample::select(STEPS.to_vec()), 1..30)) {
        block_on(check(&steps));
    }
}
