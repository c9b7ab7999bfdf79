//! The async runtime for openraft: tokio, made deterministic for simulation.
//!
//! openraft draws election timeouts from the runtime's RNG, and tokio's watch channel wakes
//! receivers in random order. Here the RNG can be seeded, and receivers wake in FIFO order.
//!
//! Leases are measured by a different clock than tokio's, see [`uptime`].

pub(crate) mod uptime;
mod watch;

use std::cell::Cell;
use std::future::Future;
use std::time::Duration;

use futures::FutureExt;
use openraft::rt::deterministic_rng::DeterministicRng;
use openraft::rt::{AsyncRuntime, Instant, OptionalSend};
use rand::Rng;

use self::uptime::UptimeInstant;
use self::watch::OrderedWatch;

type Tokio = openraft::impls::TokioRuntime;
type Seeded = DeterministicRng<Tokio>;

thread_local! {
    /// The next seed for this thread, in simulation.
    static NEXT_SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Seeds all randomness of the groups that run on the calling thread. A simulation runs everything on one thread.
pub fn seed_elections_of_this_thread(seed: u64) {
    NEXT_SEED.set(Some(seed));
}

/// Returns a new seed on each call.
pub(crate) fn seed() -> u64 {
    match NEXT_SEED.get() {
        Some(seed) => {
            // Knuth's linear congruential generator. Each value only seeds a generator that mixes it.
            let next = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            NEXT_SEED.set(Some(next));
            seed
        }
        None => rand::rng().next_u64(),
    }
}

/// The adapted tokio runtime; see the module documentation.
#[derive(Debug)]
pub(crate) struct Runtime(Tokio);

impl AsyncRuntime for Runtime {
    type JoinError = <Tokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Tokio as AsyncRuntime>::Sleep;
    type Instant = UptimeInstant;
    type TimeoutError = <Tokio as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Tokio as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Seeded as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <Tokio as AsyncRuntime>::Mpsc;
    type Watch = OrderedWatch;
    type Oneshot = <Tokio as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        match uptime::of_this_task() {
            Some(uptime) => Tokio::spawn(uptime::run_with(uptime, future)),
            None => Tokio::spawn(future),
        }
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Tokio::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        Tokio::sleep(deadline - UptimeInstant::now())
    }

    fn timeout<R, F>(duration: Duration, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        Tokio::timeout(duration, future)
    }

    fn timeout_at<R, F>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F>
    where
        F: Future<Output = R> + OptionalSend,
    {
        Tokio::timeout(deadline - UptimeInstant::now(), future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        Tokio::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        // A generator can only be created inside a seed's scope.
        let made = Seeded::scope(seed(), async { Seeded::thread_rng() });
        made.now_or_never().expect("invariant: creating a generator does not wait")
    }

    fn new(threads: usize) -> Self {
        Self(Tokio::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
