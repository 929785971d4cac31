//! `cluster elect`: holds preferred or unclean leader elections.

use std::collections::BTreeSet;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use serde::Serialize;

use crate::client::Client;
use crate::console::Report;
use crate::error::{Error, Result, check_code, code_name};
use crate::format;
use crate::partitions::TopicPartition;

/// The election types of the Kafka protocol.
const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

/// The options of [`elect`].
#[derive(Debug, Clone, Default)]
pub struct ElectOptions {
    /// Rebuild the partitions that have lost their majority, instead of electing the preferred leaders.
    pub unclean: bool,
    /// Restart a partition empty if no replica is left.
    pub allow_empty: bool,
    /// The only topic. The default is all topics.
    pub topic: Option<String>,
    /// The only partitions of the topic, unless this is empty.
    pub partitions: Vec<i32>,
    /// Do not ask for confirmation.
    pub yes: bool,
}

#[derive(Serialize)]
struct Outcome {
    #[serde(flatten)]
    key: TopicPartition,
    elected: bool,
    error: Option<String>,
    message: Option<String>,
    #[serde(skip)]
    was_needed: bool,
}

/// Holds the elections, and prints the result for each partition.
///
/// # Errors
/// An election fails, or none of the partitions qualifies for the requested unclean election.
pub fn elect(client: &mut Client, options: &ElectOptions) -> Result {
    if options.allow_empty && !options.unclean {
        return Err(Error::Usage("--allow-empty requires --unclean".to_owned()));
    }
    let selected =
        select_partitions(client, options.topic.as_deref(), &options.partitions)?.map(|topic| vec![topic]);
    if options.unclean && !options.yes && !client.console.confirm(&unclean_prompt(options))? {
        return Err(Error::Failed("no election was held".to_owned()));
    }
    let outcomes = request_elections(client, options, selected)?;
    let to_line = |Outcome { key, error, message, .. }: &Outcome| {
        let message = message.as_deref().filter(|message| !message.is_empty());
        format!("{key}: {}", message.or(error.as_deref()).unwrap_or("elected"))
    };
    let mut lines: Vec<String> = outcomes.iter().map(to_line).collect();
    if lines.is_empty() && !options.unclean {
        lines.push("every partition is led by its preferred replica".to_owned());
    }
    client.console.print(&Report::new(&outcomes, lines))?;
    let needed = || outcomes.iter().filter(|outcome| outcome.was_needed);
    let problem = match (needed().filter(|outcome| !outcome.elected).count(), needed().count()) {
        (0, 0) if options.unclean => {
            "no unclean election was held, because every selected partition has a live majority".to_owned()
        }
        (0, _) => return Ok(()),
        (failed, all) => {
            format!(
                "the election failed for {} of {}",
                format::number(failed),
                format::count(all, "partition")
            )
        }
    };
    Err(Error::Failed(problem))
}

fn unclean_prompt(options: &ElectOptions) -> String {
    let scope = match &options.topic {
        Some(topic) => format!("the selected partitions of {topic}"),
        None => "all partitions".to_owned(),
    };
    let warning = if options.allow_empty {
        " Partitions without a running replica lose all their records."
    } else {
        ""
    };
    format!("Rebuild {scope} that have no majority? Acknowledged records may be lost.{warning}")
}

/// Returns the partitions that --topic and --partition select, or `None` for all.
pub(crate) fn select_partitions(
    client: &mut Client,
    topic: Option<&str>,
    partitions: &[i32],
) -> Result<Option<TopicPartitions>> {
    let Some(topic) = topic else {
        return match partitions {
            [] => Ok(None),
            _ => Err(Error::Usage("--partition requires --topic".to_owned())),
        };
    };
    let all = 0..client.find_topic(topic)?.partitions.len() as i32;
    if let Some(unknown) = partitions.iter().find(|partition| !all.contains(partition)) {
        let last = all.end - 1;
        return Err(Error::Failed(format!(
            "topic '{topic}' has no partition {unknown}; expected 0 to {last}"
        )));
    }
    let requested: BTreeSet<i32> = partitions.iter().copied().collect();
    let partitions = all.filter(|partition| requested.is_empty() || requested.contains(partition)).collect();
    Ok(Some(TopicPartitions { topic: topic.to_owned(), partitions }))
}

fn request_elections(
    client: &mut Client,
    options: &ElectOptions,
    topic_partitions: Option<Vec<TopicPartitions>>,
) -> Result<Vec<Outcome>> {
    // The request is not retried: a second one would find nothing to do, and hide what the first one lost.
    let response = client.request_controller(|timeout_ms| ElectLeadersRequest {
        election_type: if options.unclean { UNCLEAN } else { PREFERRED },
        topic_partitions,
        timeout_ms,
        allow_empty: options.allow_empty,
        ..Default::default()
    })?;
    check_code(response.error_code, "electing leaders", None)?;
    let mut outcomes = Vec::new();
    for topic in response.replica_election_results {
        outcomes.extend(topic.partition_result.into_iter().map(|result| Outcome {
            key: TopicPartition::new(&topic.topic, result.partition_id),
            elected: result.error_code.is_none(),
            error: result.error_code.is_error().then(|| code_name(result.error_code)),
            message: result.error_message,
            was_needed: result.error_code != ErrorCode::ELECTION_NOT_NEEDED,
        }));
    }
    outcomes.sort_by(|a, b| a.key.cmp(&b.key));
    Ok(outcomes)
}
