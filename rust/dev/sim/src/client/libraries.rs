//! How three client libraries react to errors and to misleading responses. The producers and consumers in this table
//! have their default settings, except that every producer is idempotent.
//!
//! The entries were read from these sources, and must be compared with them again when a library changes:
//!
//! | Library | Producer | Consumer | Metadata |
//! |---|---|---|---|
//! | librdkafka 2.17 | `rdkafka_request.c` | `rdkafka_fetcher.c` | `rdkafka_metadata.c` |
//! | kafka-python 3.0 | `producer/sender.py` | `consumer/fetcher.py` | `cluster.py` |
//! | aiokafka 0.15 | `producer/sender.py` | `consumer/fetcher.py` | `cluster.py` |
//!
//! NETWORK_EXCEPTION stands for a connection that has failed or timed out.

use chronik_wire::error_code::ErrorCode as E;

/// What a producer does with a batch that has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProduceReaction {
    /// Sends it again to the same node.
    Retry,
    /// Refreshes the metadata, and sends it again.
    Refresh,
    /// Reports it as delivered.
    Deliver,
    /// If it follows an unacknowledged batch, sends the pending batches of *all* partitions again in a new epoch.
    /// Otherwise the producer stops.
    ResendInNewEpoch,
    /// Reports the error to the application, and sends the other pending batches in a new epoch.
    FailAndRenumber,
    /// Reports the error to the application. The sequence numbers of the producer end here.
    Fail,
}

/// What a consumer does after a fetch has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FetchReaction {
    /// Fetches again from the same node.
    Retry,
    /// Refreshes the metadata, but stays at a preferred read replica unless the leader has changed or the replica is
    /// no longer listed as online.
    Refresh,
    /// Returns from a preferred read replica to the cached leader.
    ReturnToLeader,
    /// Refreshes the metadata, and fetches from the leader.
    RefreshAndReturn,
    /// Resets its position.
    Reset,
    /// Reports the error to the application.
    Fail,
}

/// The reactions to some error codes, and the reaction to all others.
struct Reactions<R: 'static>(&'static [(R, &'static [E])], R);

impl<R: Copy> Reactions<R> {
    fn get(&self, code: E) -> R {
        self.0.iter().find(|(_, codes)| codes.contains(&code)).map_or(self.1, |(reaction, _)| *reaction)
    }
}

/// The behaviour of one library.
pub(super) struct Library {
    pub(super) name: &'static str,
    /// Number of batches of one partition that can be in flight.
    pub(super) batches_in_flight: u64,
    /// Whether the success of a batch makes the producer report all earlier batches of the partition as delivered.
    pub(super) infers_success: bool,
    /// Whether a topic with an error in a Metadata response loses its cached partitions, which starts a rebalance. Otherwise
    /// the topic is only left out of an assignment that is computed from that response.
    pub(super) forgets_partitions: bool,
    pub(super) fetch_version: i16,
    produce: Reactions<ProduceReaction>,
    fetch: Reactions<FetchReaction>,
}

impl Library {
    pub(super) fn on_produce_error(&self, code: E) -> ProduceReaction {
        self.produce.get(code)
    }

    pub(super) fn on_fetch_error(&self, code: E) -> FetchReaction {
        self.fetch.get(code)
    }
}

/// The errors of Produce and Fetch after which kafka-python considers its metadata invalid.
const KAFKA_PYTHON_STALE: &[E] = &[
    E::NETWORK_EXCEPTION,
    E::UNKNOWN_TOPIC_OR_PARTITION,
    E::LEADER_NOT_AVAILABLE,
    E::NOT_LEADER_OR_FOLLOWER,
    E::REPLICA_NOT_AVAILABLE,
    E::KAFKA_STORAGE_ERROR,
    E::FENCED_LEADER_EPOCH,
    E::UNKNOWN_LEADER_EPOCH,
    E::UNKNOWN_TOPIC_ID,
];
/// The other errors of these requests that kafka-python retries.
const KAFKA_PYTHON_RETRIABLE: &[E] = &[
    E::REQUEST_TIMED_OUT,
    E::NOT_ENOUGH_REPLICAS,
    E::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
    E::CONCURRENT_TRANSACTIONS,
    E::OFFSET_NOT_AVAILABLE,
];

pub(super) static LIBRARIES: [Library; 3] = [
    Library {
        name: "librdkafka",
        batches_in_flight: 5,
        infers_success: true,
        forgets_partitions: false,
        fetch_version: 16,
        produce: Reactions(
            &[
                (
                    ProduceReaction::Refresh,
                    &[
                        E::NETWORK_EXCEPTION,
                        E::UNKNOWN_TOPIC_OR_PARTITION,
                        E::LEADER_NOT_AVAILABLE,
                        E::NOT_LEADER_OR_FOLLOWER,
                        E::BROKER_NOT_AVAILABLE,
                        E::REPLICA_NOT_AVAILABLE,
                        E::KAFKA_STORAGE_ERROR,
                    ],
                ),
                (
                    ProduceReaction::Retry,
                    &[
                        E::CORRUPT_MESSAGE,
                        E::REQUEST_TIMED_OUT,
                        E::NOT_ENOUGH_REPLICAS,
                        E::NOT_ENOUGH_REPLICAS_AFTER_APPEND,
                    ],
                ),
                (ProduceReaction::Deliver, &[E::DUPLICATE_SEQUENCE_NUMBER]),
                (ProduceReaction::ResendInNewEpoch, &[E::OUT_OF_ORDER_SEQUENCE_NUMBER]),
            ],
            ProduceReaction::FailAndRenumber,
        ),
        fetch: Reactions(
            &[
                (
                    FetchReaction::RefreshAndReturn,
                    &[
                        E::NETWORK_EXCEPTION,
                        E::UNKNOWN_TOPIC_OR_PARTITION,
                        E::LEADER_NOT_AVAILABLE,
                        E::NOT_LEADER_OR_FOLLOWER,
                        E::BROKER_NOT_AVAILABLE,
                        E::REPLICA_NOT_AVAILABLE,
                        E::KAFKA_STORAGE_ERROR,
                        E::FENCED_LEADER_EPOCH,
                        E::UNKNOWN_LEADER_EPOCH,
                        E::OFFSET_NOT_AVAILABLE,
                        E::UNKNOWN_TOPIC_ID,
                    ],
                ),
                (FetchReaction::Reset, &[E::OFFSET_OUT_OF_RANGE]),
            ],
            FetchReaction::Fail,
        ),
    },
    Library {
        name: "kafka-python",
        batches_in_flight: 1,
        infers_success: false,
        forgets_partitions: true,
        fetch_version: 12,
        produce: Reactions(
            &[
                (ProduceReaction::Refresh, KAFKA_PYTHON_STALE),
                (ProduceReaction::Retry, KAFKA_PYTHON_RETRIABLE),
                (ProduceReaction::Deliver, &[E::DUPLICATE_SEQUENCE_NUMBER]),
            ],
            ProduceReaction::Fail,
        ),
        fetch: Reactions(
            &[
                (FetchReaction::Refresh, KAFKA_PYTHON_STALE),
                (FetchReaction::Retry, KAFKA_PYTHON_RETRIABLE),
                (FetchReaction::Reset, &[E::OFFSET_OUT_OF_RANGE]),
            ],
            FetchReaction::Fail,
        ),
    },
    Library {
        name: "aiokafka",
        batches_in_flight: 1,
        infers_success: false,
        forgets_partitions: true,
        fetch_version: 11,
        produce: Reactions(
            &[
                (
                    ProduceReaction::Refresh,
                    &[
                        E::NETWORK_EXCEPTION,
                        E::UNKNOWN_TOPIC_OR_PARTITION,
                        E::LEADER_NOT_AVAILABLE,
                        E::NOT_LEADER_OR_FOLLOWER,
                        E::KAFKA_STORAGE_ERROR,
                    ],
                ),
                (
                    ProduceReaction::Retry,
                    &[E::REQUEST_TIMED_OUT, E::NOT_ENOUGH_REPLICAS, E::NOT_ENOUGH_REPLICAS_AFTER_APPEND],
                ),
                (ProduceReaction::Deliver, &[E::DUPLICATE_SEQUENCE_NUMBER]),
            ],
            ProduceReaction::Fail,
        ),
        fetch: Reactions(
            &[
                (
                    FetchReaction::RefreshAndReturn,
                    &[E::NETWORK_EXCEPTION, E::UNKNOWN_TOPIC_OR_PARTITION, E::NOT_LEADER_OR_FOLLOWER],
                ),
                (FetchReaction::Reset, &[E::OFFSET_OUT_OF_RANGE]),
                (FetchReaction::Fail, &[E::TOPIC_AUTHORIZATION_FAILED]),
            ],
            FetchReaction::ReturnToLeader,
        ),
    },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_has_the_same_reactions() {
        let manual = include_str!("../../../../../docs/reference/kafka-apis.md");
        let rows = manual.lines().map(|line| line.split('|').map(str::trim).collect::<Vec<_>>());
        let rows: Vec<_> =
            rows.filter(|row| row.len() == 9 && ["Produce", "Fetch"].contains(&row[1])).collect();
        assert!(!rows.is_empty());
        for row in rows {
            let is_named =
                |code: &&E| code.to_string().starts_with(&format!("{} ", row[3].trim_matches('`')));
            let code = *E::ALL.iter().find(is_named).unwrap();
            for (library, documented) in LIBRARIES.iter().zip(&row[4..]) {
                let reaction = match (row[1], library.on_produce_error(code), library.on_fetch_error(code)) {
                    ("Produce", ProduceReaction::Refresh, _)
                    | ("Fetch", _, FetchReaction::Refresh | FetchReaction::RefreshAndReturn) => "refreshes",
                    ("Produce", ProduceReaction::Retry, _)
                    | ("Fetch", _, FetchReaction::Retry | FetchReaction::ReturnToLeader) => "retries",
                    _ => "fails",
                };
                assert_eq!(reaction, *documented, "{} after {code}", library.name);
            }
        }
    }
}
