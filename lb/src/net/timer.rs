//! Deadlines and the stop signal, without a cost per request.
//!
//! Each worker has one clock with a precision of [`TICK`]. Each connection is one task with one [`Timer`], which holds
//! its deadlines. The clock wakes the task when a deadline has passed or when the load balancer stops. So requests need
//! not register or cancel Tokio timers. A clock that is not read skips its ticks until the next deadline.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::limits::TICK;

const NEVER: u64 = u64::MAX;

/// The deadline passed first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Elapsed;

/// The two directions in which a connection may wait at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    /// From the client to the gateway.
    Up,
    /// From the gateway to the client.
    Down,
}

/// The phases of a shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Serving,
    /// Idle connections and event streams end.
    Stopping,
    /// The grace period is over: everything ends.
    Aborting,
}

/// A worker's clock.
#[derive(Debug)]
pub(crate) struct Clock {
    start: Instant,
    now_ms: Cell<u64>,
    /// It has not been read since the last tick, so no next tick is scheduled, and `now_ms` may be far behind.
    is_sleeping: Cell<bool>,
    /// The earliest deadline at the last tick. Setting a deadline reads the clock, which resumes the ticks.
    next_deadline_ms: Cell<u64>,
    sleep_ended: Notify,
    phase: Cell<Phase>,
    timers: RefCell<Vec<Weak<Timer>>>,
}

impl Clock {
    pub(crate) fn new() -> Rc<Self> {
        Rc::new(Self {
            start: Instant::now(),
            now_ms: Cell::new(0),
            is_sleeping: Cell::new(false),
            next_deadline_ms: Cell::new(NEVER),
            sleep_ended: Notify::new(),
            phase: Cell::new(Phase::Serving),
            timers: RefCell::default(),
        })
    }

    /// Milliseconds since the clock was made, up to [`TICK`] behind.
    pub(crate) fn now_ms(&self) -> u64 {
        if self.is_sleeping.replace(false) {
            self.now_ms.set(ms(self.start.elapsed()));
            self.sleep_ended.notify_one();
        }
        self.now_ms.get()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.phase.get() >= Phase::Stopping
    }

    pub(crate) fn is_aborting(&self) -> bool {
        self.phase.get() == Phase::Aborting
    }

    /// Waits for the next tick, advances the clock, and returns its time. A sleeping clock wakes at `latest_ms` at the
    /// latest.
    pub(crate) async fn tick(&self, latest_ms: u64) -> u64 {
        let at = |time_ms| self.start + Duration::from_millis(time_ms);
        if self.is_sleeping.get() {
            let _ = timeout_at(at(latest_ms.min(self.next_deadline_ms.get())), self.sleep_ended.notified()).await;
        }
        sleep_until(at(self.now_ms.get()) + TICK).await;
        self.is_sleeping.set(true);
        self.advance(self.start.elapsed());
        self.now_ms.get()
    }

    /// Advances the clock and wakes the tasks whose deadlines have passed.
    fn advance(&self, since_start: Duration) {
        let now = ms(since_start);
        self.now_ms.set(now);
        self.next_deadline_ms.set(NEVER);
        self.timers.borrow_mut().retain(|timer| {
            let Some(timer) = timer.upgrade() else { return false };
            let deadline = timer.deadlines.iter().map(Cell::get).fold(NEVER, u64::min);
            self.next_deadline_ms.set(self.next_deadline_ms.get().min(deadline));
            if deadline <= now {
                timer.wake();
            }
            true
        });
    }

    /// Enters a phase of the stop and wakes all tasks.
    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.set(phase);
        for timer in self.timers.borrow().iter().filter_map(Weak::upgrade) {
            timer.wake();
        }
    }
}

/// The deadlines of one connection.
#[derive(Debug)]
pub(crate) struct Timer {
    pub(crate) clock: Rc<Clock>,
    /// The deadline of each [`Direction`], on the clock.
    deadlines: [Cell<u64>; 2],
    waker: RefCell<Option<Waker>>,
}

impl Timer {
    /// Must be called in the task that will be woken.
    pub(crate) async fn new(clock: &Rc<Clock>) -> Rc<Self> {
        let waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let timer = Rc::new(Self {
            clock: Rc::clone(clock),
            deadlines: [Cell::new(NEVER), Cell::new(NEVER)],
            waker: RefCell::new(Some(waker)),
        });
        clock.timers.borrow_mut().push(Rc::downgrade(&timer));
        timer
    }

    fn wake(&self) {
        if let Some(waker) = &*self.waker.borrow() {
            waker.wake_by_ref();
        }
    }

    /// Polls until the result is ready, for at most `limit`, rounded up to the next ticks of the clock. The stop signal
    /// causes one more poll.
    pub(crate) async fn within<T>(
        &self,
        direction: Direction,
        limit: Duration,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Result<T, Elapsed> {
        let deadline = &self.deadlines[direction as usize];
        // The real time may be one tick ahead of the clock.
        let until = self.clock.now_ms().saturating_add(ms(limit + TICK));
        deadline.set(until);
        let result = poll_fn(|cx| match poll(cx) {
            Poll::Ready(value) => Poll::Ready(Ok(value)),
            Poll::Pending if self.clock.now_ms() >= until => Poll::Ready(Err(Elapsed)),
            Poll::Pending => Poll::Pending,
        })
        .await;
        deadline.set(NEVER);
        result
    }
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(NEVER / 2)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use super::*;

    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unread_clock_skips_ticks_but_keeps_time_and_deadlines() {
        let (clock, ticks) = (Clock::new(), Cell::new(0));
        let ticker = async {
            loop {
                clock.tick(60_000).await;
                ticks.set(ticks.get() + 1);
            }
        };
        let connection = async {
            tokio::time::sleep(Duration::from_secs(10)).await;
            assert_eq!((ticks.get(), clock.now_ms()), (1, 10_000));
            let (timer, limit, began) = (Timer::new(&clock).await, Duration::from_secs(5), Instant::now());
            assert_eq!(timer.within(Direction::Up, limit, |_| Poll::<()>::Pending).await, Err(Elapsed));
            assert_eq!((ticks.get(), began.elapsed()), (3, limit + TICK));
        };
        // The set polls the connection only when it is woken, like a task of its own.
        let mut connection: futures_util::stream::FuturesUnordered<_> = [connection].into_iter().collect();
        tokio::select! {
            () = ticker => {}
            _ = futures_util::StreamExt::next(&mut connection) => {}
        }
    }

    #[test]
    fn a_deadline_wakes_its_task_and_no_other() {
        let clock = Clock::new();
        let [early, late] = [Arc::new(Woken::default()), Arc::new(Woken::default())];
        let wait = |limit: u64| {
            let clock = Rc::clone(&clock);
            async move {
                let timer = Timer::new(&clock).await;
                timer.within(Direction::Down, Duration::from_millis(limit), |_| Poll::<()>::Pending).await
            }
        };
        let (first, second) = (Waker::from(Arc::clone(&early)), Waker::from(Arc::clone(&late)));
        let (mut a, mut b) = (pin!(wait(100)), pin!(wait(500)));
        assert!(a.as_mut().poll(&mut Context::from_waker(&first)).is_pending());
        assert!(b.as_mut().poll(&mut Context::from_waker(&second)).is_pending());
        clock.advance(Duration::from_millis(99));
        assert_eq!(early.0.load(Ordering::Relaxed), 0);
        clock.advance(Duration::from_millis(100) + TICK);
        assert_eq!((early.0.load(Ordering::Relaxed), late.0.load(Ordering::Relaxed)), (1, 0));
        assert_eq!(a.as_mut().poll(&mut Context::from_waker(&first)), Poll::Ready(Err(Elapsed)));
        clock.enter(Phase::Stopping);
        assert_eq!(late.0.load(Ordering::Relaxed), 1, "the shutdown wakes every task");
        assert!(b.as_mut().poll(&mut Context::from_waker(&second)).is_pending());
    }
}
