//! Has the kernel drop the SYNs for which a [backlog](crate::backlog) has no room. That costs the process nothing, and the clients
//! send them again.
//!
//! The gate closes when the backlog is nearly full. If it then opened wide, a flood would overrun the backlog before the process
//! runs again. So each closing halves the share of the SYNs that pass afterwards, and each while with a short backlog doubles it.
//!
//! Recent versions of Linux allow the filter only with `CAP_NET_ADMIN`. Without it, the gate stays open.

use std::time::Duration;

use tokio::time::Instant;

use crate::socket::{Listener, SynShare};

/// The smallest share, other than none, is one SYN in 256.
const HALVINGS_MAX: u32 = 8;
/// The share doubles after the backlog has been short for this long.
const DOUBLING_TIME: Duration = Duration::from_millis(250);

/// How full a backlog is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fill {
    Unlimited,
    Low,
    Medium,
    High,
}

impl Fill {
    pub(crate) fn of(length: usize, room: Option<usize>) -> Self {
        match room {
            None => Self::Unlimited,
            Some(room) if length >= room / 4 * 3 => Self::High,
            Some(room) if length >= room / 8 * 3 => Self::Medium,
            Some(_) => Self::Low,
        }
    }
}

/// The filter of one listener.
pub(crate) struct SynGate {
    share: SynShare,
    halvings: u32,
    low_since: Instant,
    adjusted: Instant,
    is_supported: bool,
}

impl SynGate {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        Self { share: SynShare::All, halvings: 0, low_since: now, adjusted: now, is_supported: true }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.share == SynShare::All
    }

    /// Returns false once the kernel has refused the filter.
    pub(crate) fn is_supported(&self) -> bool {
        self.is_supported
    }

    /// Sets the listener's filter for this fill. Returns for how long SYNs were dropped since the last call.
    pub(crate) fn adjust(&mut self, listener: &Listener, fill: Fill) -> Duration {
        let now = Instant::now();
        let last = std::mem::replace(&mut self.adjusted, now);
        let dropping = if self.is_open() { Duration::ZERO } else { now - last };
        let before = self.share;
        if self.is_supported {
            self.choose_share(fill, now);
        }
        if self.share != before
            && let Err(error) = listener.pass_syns(self.share)
        {
            tracing::info!(%error, "failed to filter SYNs; accepting and closing the excess connections instead");
            self.is_supported = false;
            self.share = SynShare::All;
            if before != SynShare::All
                && let Err(error) = listener.pass_syns(SynShare::All)
            {
                tracing::error!(%error, "failed to remove the filter of SYNs; restart the process");
            }
        }
        dropping
    }

    fn choose_share(&mut self, fill: Fill, now: Instant) {
        let is_closed = self.share == SynShare::None;
        match fill {
            Fill::Unlimited => self.halvings = 0,
            Fill::High | Fill::Medium if is_closed => return,
            Fill::High => {
                self.halvings = (self.halvings + 1).min(HALVINGS_MAX);
                self.share = SynShare::None;
                return;
            }
            Fill::Low if !is_closed => {
                if now - self.low_since < DOUBLING_TIME {
                    return;
                }
                self.halvings = self.halvings.saturating_sub(1);
            }
            Fill::Low | Fill::Medium => {}
        }
        self.low_since = now;
        self.share = if self.halvings == 0 { SynShare::All } else { SynShare::OneIn(1 << self.halvings) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn share_halves_with_each_closing_and_doubles_while_the_backlog_is_short() {
        let mut gate = SynGate::new();
        let mut now = tokio::time::Instant::now();
        for (step, (milliseconds, fill, share)) in [
            (0, Fill::Medium, SynShare::All),
            (0, Fill::High, SynShare::None),
            (900, Fill::High, SynShare::None),
            (900, Fill::Medium, SynShare::None),
            (0, Fill::Low, SynShare::OneIn(2)),
            (0, Fill::High, SynShare::None),
            (900, Fill::Low, SynShare::OneIn(4)),
            (900, Fill::Medium, SynShare::OneIn(4)),
            (200, Fill::Low, SynShare::OneIn(4)),
            (50, Fill::Low, SynShare::OneIn(2)),
            (250, Fill::Low, SynShare::All),
            (0, Fill::High, SynShare::None),
            (0, Fill::Unlimited, SynShare::All),
        ]
        .into_iter()
        .enumerate()
        {
            now += Duration::from_millis(milliseconds);
            gate.choose_share(fill, now);
            assert_eq!(gate.share, share, "step {step}");
        }
    }
}
