//! Tests the guarantees of the bus on each transport. The cases of `promises.rs` run inside one process, and with both
//! types of queues over a real RabbitMQ that is started for this test.
//! `broker.rs` has the cases that only RabbitMQ can cause.

#[cfg(test)]
mod broker;
#[cfg(test)]
mod promises;
#[cfg(test)]
mod support;

/// Creates a test per guarantee and transport.
#[cfg(test)]
macro_rules! on_both {
    ($($promise:ident),* $(,)?) => {
        mod in_process {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $promise() {
                crate::promises::$promise(crate::support::Fixture::in_process(stringify!($promise))).await;
            })*
        }

        mod quorum_queues {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs RabbitMQ"]
            async fn $promise() {
                let fixture = crate::support::Fixture::quorum(concat!("q_", stringify!($promise))).await;
                crate::promises::$promise(fixture).await;
            })*
        }

        mod rabbit {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs RabbitMQ"]
            async fn $promise() {
                let fixture = crate::support::Fixture::rabbit(stringify!($promise)).await;
                crate::promises::$promise(fixture).await;
            })*
        }
    };
}

#[cfg(test)]
on_both!(
    a_message_published_is_consumed_once_and_gone_after_ack,
    work_is_shared_and_each_message_handled_once,
    what_a_message_is_on_behalf_of_goes_along,
    a_broadcast_reaches_every_subscriber,
    a_broadcast_nobody_listens_to_is_no_error,
    a_rejected_message_becomes_a_dead_letter,
    a_retried_message_comes_back_and_finally_becomes_a_dead_letter,
    a_dropped_delivery_comes_again,
    a_delivery_always_dropped_becomes_a_dead_letter,
    a_failing_broadcast_is_retried_once_and_then_dropped,
    looking_at_a_dead_letter_does_not_lose_it,
    prefetch_bounds_what_a_subscriber_holds,
    a_dropped_subscription_gives_back_what_it_had,
    a_delivery_outlives_its_subscription,
    waiting_for_a_message_can_be_given_up,
    a_message_too_large_is_refused,
    impossible_names_are_refused,
    a_full_work_queue_refuses,
    a_slow_broadcast_subscriber_loses_the_oldest,
    shutting_down_ends_subscriptions_and_publishing,
);
