//! Timer profiles: named sets of tick, election and heartbeat intervals. The intervals depend on each other,
//! so a profile is validated as a whole.

use std::collections::BTreeMap;

use chronik_replica::limits::DISK_STALL_TIMEOUT_MS;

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
    /// Whether idle groups hibernate. Only tests turn this off.
    pub hibernates: bool,
    /// The interval between the node-level heartbeats sent to each peer.
    pub peer_heartbeat_ms: u64,
    /// The time without contact after which a peer is considered dead.
    pub peer_timeout_ms: u64,
    /// The time after which a disk operation that has not returned counts as a stall.
    pub disk_stall_timeout_ms: u64,
    /// The interval between retention checks.
    pub retention_check_ms: u64,
}

impl Profile {
    /// The profile for embedded test clusters. A failed leader is replaced within half a second.
    pub const TEST: Profile = Profile {
        tick_ms: 10,
        election_ticks: 15,
        heartbeat_ticks: 3,
        hibernates: true,
        peer_heartbeat_ms: 40,
        peer_timeout_ms: 160,
        disk_stall_timeout_ms: DISK_STALL_TIMEOUT_MS,
        retention_check_ms: RETENTION_CHECK_MS,
    };

    /// The profile for standalone servers. A failed leader is replaced within two seconds.
    pub const SERVER: Profile = Profile {
        tick_ms: 50,
        election_ticks: 10,
        heartbeat_ticks: 2,
        hibernates: true,
        peer_heartbeat_ms: 150,
        peer_timeout_ms: 600,
        disk_stall_timeout_ms: DISK_STALL_TIMEOUT_MS,
        retention_check_ms: RETENTION_CHECK_MS,
    };

    /// Overrides the timers that the broker configuration sets. The configuration catalogue has already validated each
    /// value by itself. The election timeout is rounded up to whole ticks, and the heartbeat interval down.
    pub fn with_config(self, config: &BTreeMap<String, String>) -> Result<Profile, ProfileError> {
        let setting =
            |key: &str, default: u64| config.get(key).and_then(|text| text.parse().ok()).unwrap_or(default);
        let election_ms =
            setting("chronik.raft.election.timeout.ms", self.tick_ms * self.election_ticks as u64);
        let heartbeat_ms =
            setting("chronik.raft.heartbeat.interval.ms", self.tick_ms * self.heartbeat_ticks as u64);
        if election_ms < 3 * heartbeat_ms {
            return Err(ProfileError::Heartbeat { election_ms, heartbeat_ms });
        }
        let tick_ms = self.tick_ms.min(heartbeat_ms.div_ceil(2));
        let election_ticks = election_ms.div_ceil(tick_ms) as usize;
        let profile = Profile {
            tick_ms,
            election_ticks,
            heartbeat_ticks: (heartbeat_ms / tick_ms) as usize,
            hibernates: self.hibernates,
            peer_heartbeat_ms: setting("chronik.node.heartbeat.interval.ms", self.peer_heartbeat_ms),
            peer_timeout_ms: setting("chronik.node.timeout.ms", self.peer_timeout_ms),
            disk_stall_timeout_ms: setting("chronik.disk.stall.timeout.ms", self.disk_stall_timeout_ms),
            retention_check_ms: setting("log.retention.check.interval.ms", self.retention_check_ms),
        };
        profile.validate().map(|()| profile)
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
        if !(100..30_000 + self.tick_ms).contains(&election_ms) {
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
    #[error(
        "election timeout of {election_ms} ms is too short for three heartbeats of {heartbeat_ms} ms; raise \
         chronik.raft.election.timeout.ms or lower chronik.raft.heartbeat.interval.ms"
    )]
    Heartbeat {
        /// The tick length multiplied by `election_ticks`.
        election_ms: u64,
        /// The tick length multiplied by `heartbeat_ticks`.
        heartbeat_ms: u64,
    },
    /// The peer timeout is shorter than three node heartbeats.
    #[error(
        "peer timeout of {peer_timeout_ms} ms is too short for three heartbeats of {peer_heartbeat_ms} ms; raise \
         chronik.node.timeout.ms or lower chronik.node.heartbeat.interval.ms"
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

    /// The broker's `tests/time_bounds.rs` cannot import the profiles, so its harness repeats their timers.
    #[test]
    fn failover_times_are_tested_with_the_timers_of_the_profiles() {
        let host = chronik_replica::HostConfig::for_test(chronik_wire::types::NodeId(1));
        let tested = Profile {
            tick_ms: host.tick_ms,
            election_ticks: host.election_ticks,
            heartbeat_ticks: host.heartbeat_ticks,
            peer_heartbeat_ms: 40,
            peer_timeout_ms: host.peer_timeout_ms,
            ..Profile::TEST
        };
        assert_eq!(Profile::TEST, tested);
        let server = Profile::SERVER;
        assert_eq!((server.tick_ms * server.election_ticks as u64, server.peer_timeout_ms), (500, 600));
    }

    fn server_with(settings: &[(&str, u64)]) -> Result<Profile, ProfileError> {
        let config = settings.iter().map(|(key, ms)| (format!("chronik.{key}.ms"), ms.to_string())).collect();
        Profile::SERVER.with_config(&config)
    }

    #[test]
    fn settings_replace_the_timers_and_are_validated_together() {
        assert_eq!(server_with(&[]), Ok(Profile::SERVER));
        assert_eq!(Profile::TEST.with_config(&BTreeMap::new()), Ok(Profile::TEST));
        let distant = server_with(&[("raft.election.timeout", 2_000), ("node.timeout", 3_000)]).unwrap();
        assert_eq!((distant.election_ticks, distant.peer_timeout_ms), (40, 3_000));
        let fast = server_with(&[("raft.election.timeout", 100), ("raft.heartbeat.interval", 20)]).unwrap();
        assert_eq!((fast.tick_ms, fast.election_ticks, fast.heartbeat_ticks), (10, 10, 2));
        let too_short = server_with(&[("raft.election.timeout", 299)]);
        assert_eq!(too_short, Err(ProfileError::Heartbeat { election_ms: 299, heartbeat_ms: 100 }));
        assert!(matches!(
            server_with(&[("node.heartbeat.interval", 201)]),
            Err(ProfileError::PeerHeartbeat { .. })
        ));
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
