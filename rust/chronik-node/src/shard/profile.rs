//! Timer profiles: named sets of tick, election and heartbeat intervals. The intervals depend on each other,
//! so a profile is validated as a whole.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::limits;

/// Kafka's default for `log.retention.check.interval.ms`. The test profile uses it too, because tests write
/// records with old timestamps that must not be deleted sooner than in Kafka.
const RETENTION_CHECK_MS: u64 = 300_000;

/// The timer intervals of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Profile {
    /// The length of a Raft tick.
    pub tick_ms: u64,
    /// The minimum election timeout, in ticks. The maximum is twice as long.
    pub election_ticks: usize,
    /// The number of ticks between the Raft heartbeats of a group that is not hibernating.
    pub heartbeat_ticks: usize,
    /// The number of idle ticks after which a group hibernates.
    pub hibernate_after_ticks: usize,
    /// The interval between the node-level heartbeats sent to each peer.
    pub peer_heartbeat_ms: u64,
    /// The time without contact after which a peer is considered dead.
    pub peer_timeout_ms: u64,
    /// The interval between retention checks.
    pub retention_check_ms: u64,
}

impl Profile {
    /// The profile for embedded test clusters. A failed leader is replaced within half a second.
    pub const TEST: Profile = Profile {
        tick_ms: 10,
        election_ticks: 15,
        heartbeat_ticks: 3,
        hibernate_after_ticks: 45,
        peer_heartbeat_ms: 40,
        peer_timeout_ms: 160,
        retention_check_ms: RETENTION_CHECK_MS,
    };

    /// The profile for standalone servers. A failed leader is replaced within two seconds.
    pub const SERVER: Profile = Profile {
        tick_ms: 50,
        election_ticks: 10,
        heartbeat_ticks: 2,
        hibernate_after_ticks: 30,
        peer_heartbeat_ms: 150,
        peer_timeout_ms: 600,
        retention_check_ms: RETENTION_CHECK_MS,
    };

    /// Overrides the retention check interval with `log.retention.check.interval.ms`, if it is set. The
    /// configuration catalogue has already validated the value.
    pub(crate) fn with_config(mut self, config: &BTreeMap<String, String>) -> Profile {
        if let Some(interval_ms) =
            config.get("log.retention.check.interval.ms").and_then(|text| text.parse().ok())
        {
            self.retention_check_ms = interval_ms;
        }
        self
    }

    /// Returns how long a connected peer may send nothing, or read nothing, before this node reconnects.
    pub(crate) fn peer_inactivity_timeout(&self) -> Duration {
        Duration::from_millis(self.peer_timeout_ms.saturating_mul(limits::PEER_INACTIVITY_TIMEOUT_FACTOR))
    }

    /// Validates the timers. Timeouts are checked in milliseconds, because a plausible number of ticks
    /// combined with a short tick can give an election timeout that is far too short.
    pub fn validate(&self) -> Result<(), ProfileError> {
        let election_ms = self.tick_ms * self.election_ticks as u64;
        let heartbeat_ms = self.tick_ms * self.heartbeat_ticks as u64;
        if self.tick_ms == 0
            || self.heartbeat_ticks == 0
            || self.peer_heartbeat_ms == 0
            || self.retention_check_ms == 0
        {
            return Err(ProfileError::Zero);
        }
        if !(100..=30_000).contains(&election_ms) {
            return Err(ProfileError::Election { election_ms });
        }
        if election_ms < 3 * heartbeat_ms {
            return Err(ProfileError::Heartbeat { election_ms, heartbeat_ms });
        }
        if self.peer_timeout_ms < 3 * self.peer_heartbeat_ms {
            return Err(ProfileError::PeerHeartbeat {
                peer_timeout_ms: self.peer_timeout_ms,
                peer_heartbeat_ms: self.peer_heartbeat_ms,
            });
        }
        Ok(())
    }
}

/// The reason why a timer profile is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProfileError {
    /// An interval is 0.
    #[error("a timer interval is 0; every interval must be at least 1")]
    Zero,
    /// The election timeout is outside the allowed range.
    #[error(
        "election timeout of {election_ms} ms (tick times election ticks) must be between 100 and 30000 ms"
    )]
    Election {
        /// The tick length multiplied by `election_ticks`.
        election_ms: u64,
    },
    /// The election timeout is shorter than three Raft heartbeats.
    #[error("election timeout of {election_ms} ms is too short for three heartbeats of {heartbeat_ms} ms")]
    Heartbeat {
        /// The tick length multiplied by `election_ticks`.
        election_ms: u64,
        /// The tick length multiplied by `heartbeat_ticks`.
        heartbeat_ms: u64,
    },
    /// The peer timeout is shorter than three node heartbeats.
    #[error(
        "peer timeout of {peer_timeout_ms} ms is too short for three heartbeats of {peer_heartbeat_ms} ms"
    )]
    PeerHeartbeat {
        /// The time without contact after which a peer is considered dead.
        peer_timeout_ms: u64,
        /// The interval between node heartbeats.
        peer_heartbeat_ms: u64,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_profiles_are_valid_and_meet_their_failover_time() {
        for (profile, failover_ms) in [(Profile::TEST, 500), (Profile::SERVER, 2_000)] {
            assert_eq!(profile.validate(), Ok(()));
            let election_ms = profile.tick_ms * profile.election_ticks as u64;
            assert!(2 * election_ms <= failover_ms, "an election alone may take {} ms", 2 * election_ms);
        }
    }

    #[test]
    fn too_short_election_and_peer_timeouts_are_rejected() {
        let short_election = Profile { tick_ms: 5, ..Profile::TEST };
        assert_eq!(short_election.validate(), Err(ProfileError::Election { election_ms: 75 }));
        let slow_heartbeat = Profile { heartbeat_ticks: 8, ..Profile::TEST };
        assert!(matches!(slow_heartbeat.validate(), Err(ProfileError::Heartbeat { .. })));
        let slow_peer_heartbeat = Profile { peer_heartbeat_ms: 100, ..Profile::TEST };
        assert!(matches!(slow_peer_heartbeat.validate(), Err(ProfileError::PeerHeartbeat { .. })));
    }
}
