//! Liveness, readiness and the health of replication groups.

use std::sync::Arc;

use futures::future::BoxFuture;

/// The result of a health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// Healthy.
    Good,
    /// Healthy, with a warning for the operator. The reason contains no personal data.
    Impaired(String),
    /// Unhealthy. The reason is for the operator and contains no personal data.
    Bad(String),
}

/// The health of one replication group, as this process sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupHealth {
    /// The group's id.
    pub group: u32,
    /// The local replica's role: `leader`, `follower`, `learner` or `stopped`.
    pub role: &'static str,
    /// The leader's node id, if known.
    pub leader: Option<u64>,
    /// Whether a quorum is reachable, so that the group accepts writes.
    pub writable: bool,
}

type Check = Arc<dyn Fn() -> State + Send + Sync>;
type GroupsCheck = Arc<dyn Fn() -> Vec<GroupHealth> + Send + Sync>;
type SpaceCheck = Arc<dyn Fn() -> bool + Send + Sync>;
type StatusPage = Arc<dyn Fn() -> BoxFuture<'static, Result<String, String>> + Send + Sync>;

/// The three health checks, as callbacks that must not block.
///
/// They are separate because their consequences differ. A process that is not live is restarted, and one that is not
/// ready gets no new connections. Quorum loss is only reported, because restarting a healthy process would make it
/// worse.
#[derive(Clone)]
pub struct Health {
    live: Check,
    ready: Check,
    groups: GroupsCheck,
    has_free_space: SpaceCheck,
    pub(crate) status_page: Option<StatusPage>,
}

impl Health {
    /// Creates the checks from these callbacks.
    pub fn new(
        live: impl Fn() -> State + Send + Sync + 'static,
        ready: impl Fn() -> State + Send + Sync + 'static,
        groups: impl Fn() -> Vec<GroupHealth> + Send + Sync + 'static,
    ) -> Self {
        Self {
            live: Arc::new(live),
            ready: Arc::new(ready),
            groups: Arc::new(groups),
            has_free_space: Arc::new(|| true),
            status_page: None,
        }
    }

    /// Sets the check for whether the disk has space for new mail.
    #[must_use]
    pub fn with_space_check(mut self, has_free_space: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        self.has_free_space = Arc::new(has_free_space);
        self
    }

    /// Sets the source of `/status`, which returns HTML, or else the reason why there is none yet.
    #[must_use]
    pub fn with_status_page(
        mut self,
        page: impl Fn() -> BoxFuture<'static, Result<String, String>> + Send + Sync + 'static,
    ) -> Self {
        self.status_page = Some(Arc::new(page));
        self
    }

    /// Runs the liveness check.
    pub fn live(&self) -> State {
        (self.live)()
    }

    /// Runs the readiness check.
    pub fn ready(&self) -> State {
        (self.ready)()
    }

    /// Returns whether the disk has space for new mail.
    pub fn has_free_space(&self) -> bool {
        (self.has_free_space)()
    }

    /// Returns the health of each group.
    pub fn groups(&self) -> Vec<GroupHealth> {
        (self.groups)()
    }
}
