//! Records the [uses](mailstore::last_use) that are no login: open sessions, and accesses by other users.

use std::time::Duration;

use accounts::AccountRouter;
use async_trait::async_trait;
use jobs::{EARLY_RETRY, Job, JobName, Round, Runner, Schedule};
use mailstore::ErrorKind;
use mailstore::last_use::SESSION_CHECK_INTERVAL;
use replicas::{GroupFailures, is_not_here};
use tokio::time::Instant;

use crate::node::Node;

/// The pause between rounds. A change of leader loses the accesses of this time, and the next access makes up for them.
const PAUSE: Duration = Duration::from_mins(1);
const SCHEDULE: Schedule = Schedule::new(JobName::LastUse, EARLY_RETRY, PAUSE).starting_after(PAUSE);
/// The sessions have returned by then after a start.
const FIRST_SESSION_CHECK: Duration = Duration::from_mins(10);

struct LastUse {
    node: Node,
    router: AccountRouter,
    next_session_check: Instant,
}

impl Node {
    pub(crate) fn spawn_last_use(&self, runner: &mut Runner, router: &AccountRouter) {
        let job = LastUse {
            node: self.clone(),
            router: router.clone(),
            next_session_check: Instant::now() + FIRST_SESSION_CHECK,
        };
        runner.spawn(SCHEDULE, job);
    }
}

#[async_trait]
impl Job for LastUse {
    async fn round(&mut self) -> Round {
        let store = &self.node.store;
        let mut used = store.take_used();
        // Until the watch begins, the check stays due.
        let known = store.replication().known_topology();
        let is_watched = known.is_some_and(|known| known.use_watched_since().is_some());
        if is_watched && Instant::now() >= self.next_session_check {
            self.next_session_check = Instant::now() + SESSION_CHECK_INTERVAL;
            used.extend(store.sessions().accounts());
        }
        let mut failures = GroupFailures::default();
        for account in used {
            let group = store.group_of(account);
            if !store.replication().leads(group) {
                continue;
            }
            match store.record_use(account).await {
                // The account has been removed, or has moved.
                Err(error) if error.kind() == ErrorKind::Client || is_not_here(&error) => {}
                Err(error) => {
                    store.note_use(account);
                    failures.note(group, Err(error));
                }
                Ok(()) => {}
            }
        }
        self.node.begin_use_watch(&self.router).await?;
        failures.into_round(PAUSE)
    }
}
