//! Where the time of one command goes within a process.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use trace_context::CLIENT_WAIT;

/// For each span name, the time during which at least one such span was open. Spans that are still open count too: they
/// are what a command that timed out was waiting for. While the client is awaited, the clock of all others stands still.
#[derive(Default)]
pub struct Stages(Mutex<Vec<Stage>>);

#[derive(Default)]
struct Stage {
    name: &'static str,
    open_spans: usize,
    /// The start of the current visit, which lasts while a span is open, and the client's time until then.
    entered: Option<(Instant, Duration)>,
    total: Duration,
    longest_visit: Duration,
}

impl Stage {
    fn current_visit(&self, now: Instant, of_client: Duration) -> Duration {
        self.entered.map_or(Duration::ZERO, |(entered, before)| match self.name {
            CLIENT_WAIT => now - entered,
            _ => (now - entered).saturating_sub(of_client.saturating_sub(before)),
        })
    }
}

impl Stages {
    pub fn enter(&self, name: &'static str, now: Instant) {
        self.update(name, now, |stage, of_client| {
            stage.open_spans += 1;
            stage.entered.get_or_insert((now, of_client));
        });
    }

    pub fn leave(&self, name: &'static str, now: Instant) {
        self.update(name, now, |stage, of_client| {
            stage.open_spans -= 1;
            if stage.open_spans == 0 {
                let visit = stage.current_visit(now, of_client);
                stage.total += visit;
                stage.longest_visit = stage.longest_visit.max(visit);
                stage.entered = None;
            }
        });
    }

    /// Returns the time spent waiting for the client.
    pub fn client_time(&self, now: Instant) -> Duration {
        client_time(&self.0.lock(), now)
    }

    /// Returns the longest uninterrupted time in any stage of the server.
    pub fn longest_visit(&self, now: Instant) -> Duration {
        let stages = self.0.lock();
        let of_client = client_time(&stages, now);
        let own = stages.iter().filter(|stage| stage.name != CLIENT_WAIT);
        let visits = own.map(|stage| stage.longest_visit.max(stage.current_visit(now, of_client)));
        visits.max().unwrap_or_default()
    }

    /// Lists the server's stages in the order in which they began, as in `storage.call:12ms,wal.sync:9ms`.
    pub fn summary(&self, now: Instant) -> String {
        let stages = self.0.lock();
        let of_client = client_time(&stages, now);
        let own = stages.iter().filter(|stage| stage.name != CLIENT_WAIT);
        let show = |stage: &Stage| {
            let time = stage.total + stage.current_visit(now, of_client);
            format!("{}:{}ms", stage.name, time.as_millis())
        };
        own.map(show).collect::<Vec<_>>().join(",")
    }

    fn update(&self, name: &'static str, now: Instant, change: impl FnOnce(&mut Stage, Duration)) {
        let mut stages = self.0.lock();
        let at = stages.iter().position(|stage| stage.name == name).unwrap_or(stages.len());
        if at == stages.len() {
            stages.push(Stage { name, ..Stage::default() });
        }
        let of_client = client_time(&stages, now);
        change(&mut stages[at], of_client);
    }
}

fn client_time(stages: &[Stage], now: Instant) -> Duration {
    let client = stages.iter().find(|stage| stage.name == CLIENT_WAIT);
    client.map_or(Duration::ZERO, |stage| stage.total + stage.current_visit(now, Duration::ZERO))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_spans_count_once_and_open_ones_up_to_now() {
        let (stages, start) = (Stages::default(), tokio::time::Instant::now().into_std());
        let at = |milliseconds| start + Duration::from_millis(milliseconds);
        stages.enter("call", at(0));
        stages.enter("call", at(5));
        stages.leave("call", at(10));
        stages.leave("call", at(20));
        stages.enter("call", at(50));
        stages.enter("sync", at(53));
        assert_eq!(stages.summary(at(60)), "call:30ms,sync:7ms");
        assert_eq!(stages.longest_visit(at(60)), Duration::from_millis(20));
        assert_eq!(stages.longest_visit(at(90)), Duration::from_millis(40));
        stages.enter(CLIENT_WAIT, at(60));
        stages.leave("sync", at(1000));
        stages.leave(CLIENT_WAIT, at(2060));
        assert_eq!(stages.summary(at(2061)), "call:31ms,sync:7ms");
        assert_eq!(stages.client_time(at(2061)), Duration::from_secs(2));
        assert_eq!(stages.longest_visit(at(2061)), Duration::from_millis(20));
    }
}
