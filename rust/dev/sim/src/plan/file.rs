//! Reads a saved plan, which a person may have edited.

use super::Plan;

impl Plan {
    /// Parses and validates a plan.
    ///
    /// # Errors
    /// Describes a syntax error, an unknown field, or a value with which the cluster could not be set up.
    pub fn from_toml(text: &str) -> Result<Plan, String> {
        let plan: Plan = toml::from_str(text).map_err(|error| error.to_string())?;
        let cluster = &plan.cluster;
        let replicas = cluster.replication_factor.unwrap_or(cluster.nodes);
        if !(1..=cluster.nodes).contains(&replicas) {
            return Err(format!(
                "the replication factor {replicas} must be from 1 to `nodes`, {}",
                cluster.nodes
            ));
        }
        if cluster.topics.iter().min().is_none_or(|partitions| *partitions < 1) {
            return Err(format!(
                "`topics` is {:?}; expected partition counts, such as [1, 2]",
                cluster.topics
            ));
        }
        cluster.check_settings().map(|()| plan.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_plans_are_rejected() {
        let valid = toml::to_string(&Plan::draw(1, 1_000)).unwrap();
        for (line, error) in [
            ("settings = ['oops']", "name=value"),
            ("settings = ['fetch.max.bytes=abc']", "fetch.max.bytes"),
            ("settings = ['chronik.node.heartbeat.interval.ms=10000']", "three heartbeats"),
            ("replication_factor = 9", "replication factor 9"),
            ("shard_max = 2", "unknown field"),
        ] {
            let found =
                Plan::from_toml(&valid.replace("[cluster]\n", &format!("[cluster]\n{line}\n"))).unwrap_err();
            assert!(found.contains(error), "{line}: {found}");
        }
    }
}
