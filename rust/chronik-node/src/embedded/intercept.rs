//! Faults between clients and brokers: interceptions, held requests, an unreachable cluster, and closed connections.

use chronik_broker::holding::RequestHolder;
use chronik_broker::{Chance, ClientApi, Interception, InterceptionAction, InterceptionRule};
use chronik_metadata::config_catalogue::nearest_among;
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::{Cluster, ClusterError};

/// The maximum number of names that are suggested for an unknown name.
const SUGGESTIONS_MAX: usize = 3;
/// The length of the prefix that two names must share to count as similar.
const COMMON_PREFIX_MIN: usize = 8;

/// A rule that delays or fails matching requests, with the API and the error given by name.
/// [`InterceptionRule`] describes the filters and triggers.
#[derive(Debug, Clone, Default)]
pub struct InterceptionSpec {
    /// The name (`Produce`, in any case) or number of a Kafka API, or `SchemaRegistry`.
    pub api: Option<String>,
    /// Only requests for this topic.
    pub topic: Option<String>,
    /// Only requests for this partition.
    pub partition: Option<i32>,
    /// Only requests for this group.
    pub group: Option<String>,
    /// Only requests with this transactional id.
    pub transactional_id: Option<String>,
    /// Only requests with this client id.
    pub client_id: Option<String>,
    /// Only requests to this node.
    pub node: Option<NodeId>,
    /// Only requests that a holder selects.
    pub needs_selection: bool,
    /// How many requests pass unaffected first.
    pub skip: u64,
    /// Intercepts only a random share of the requests.
    pub chance: Option<Chance>,
    /// How many requests to intercept; `None` for all until the interception is removed.
    pub times: Option<u64>,
    /// The latency that is added to each request, in milliseconds.
    pub delay_ms: u64,
    /// The name (`NOT_LEADER_OR_FOLLOWER`) or number of the error in the response. For the Schema
    /// Registry, it is an error code such as `50001`.
    pub error: Option<String>,
    /// Serves the request first, and applies `delay_ms` and `error` to its response.
    pub after: bool,
    /// Serves the request, then closes the connection without a response.
    pub drop_response: bool,
}

impl Cluster {
    /// Intercepts client requests at every node, including after restarts. Every matching interception counts
    /// a request; their delays add up, and the error of the oldest one takes precedence.
    ///
    /// # Errors
    /// A name is unknown, the options contradict each other, or a filter can never match.
    pub fn intercept(&self, options: &InterceptionSpec) -> Result<Interception, ClusterError> {
        if let Some(node) = options.node {
            self.nodes.get(node)?;
        }
        self.add_rule(options.to_rule()?)
    }

    /// Holds the client requests of these APIs at every node, until the returned holder has released each one. Names
    /// of unknown APIs match no request.
    ///
    /// # Errors
    /// The cluster has too many holders.
    pub fn hold_requests(
        &self,
        before_serving: &[String],
        after_serving: &[String],
    ) -> Result<RequestHolder, ClusterError> {
        let keys = |names: &[String]| {
            ApiKey::ALL.iter().copied().filter(|api| names.iter().any(|name| name == api.name())).collect()
        };
        self.context.interceptions.holders.add(keys(before_serving), keys(after_serving)).ok_or_else(|| {
            let limit = chronik_broker::limits::REQUEST_HOLDERS_MAX;
            ClusterError::InvalidOption(format!("the cluster has {limit} applications; stop one first"))
        })
    }

    /// Closes every connection on which `client_id`, or any client if it is `None`, sends a request, until
    /// the returned interception is removed. Call [`Cluster::disconnect`] afterwards to close idle
    /// connections too.
    pub fn block_client(&self, client_id: Option<String>) -> Result<Interception, ClusterError> {
        let action = InterceptionAction::Close;
        self.add_rule(InterceptionRule { client_id, action, ..InterceptionRule::default() })
    }

    /// Closes the connections of one client, or of all clients, at every node. Returns their number once they are closed.
    pub fn disconnect(&self, client_id: Option<String>) -> Result<usize, ClusterError> {
        self.close_connections(client_id, None)
    }

    /// With `throttled_at_ms`, closes only the connections that a quota delays at that time.
    pub(super) fn close_connections(
        &self,
        client_id: Option<String>,
        throttled_at_ms: Option<u64>,
    ) -> Result<usize, ClusterError> {
        let counts = self.shards.call_all("closing the connections of clients", move |shard| {
            let client_id = client_id.clone();
            Box::pin(async move {
                let mut count = 0;
                for hosted in shard.hosted_nodes() {
                    count += hosted.connections.close_matching(client_id.as_deref(), throttled_at_ms).await;
                }
                count
            })
        })?;
        Ok(counts.into_iter().sum())
    }

    /// Returns the client ids that have connected since the start or the last reset. Only a bounded number of
    /// the most recent ids is kept.
    pub fn client_ids(&self) -> Vec<String> {
        self.context.interceptions.client_ids()
    }

    fn add_rule(&self, rule: InterceptionRule) -> Result<Interception, ClusterError> {
        self.context
            .interceptions
            .add_rule(InterceptionRule { added_us: self.context.clock.now_us(), ..rule })
            .map_err(|error| ClusterError::InvalidOption(error.to_string()))
    }
}

impl InterceptionSpec {
    /// Returns the names that `api` accepts.
    pub fn api_names() -> Vec<&'static str> {
        client_apis().map(ClientApi::name).collect()
    }

    /// Returns the names that `error` accepts.
    pub fn error_names() -> Vec<&'static str> {
        ErrorCode::ALL.iter().filter(|code| code.is_error()).filter_map(|code| code.name()).collect()
    }

    fn to_rule(&self) -> Result<InterceptionRule, ClusterError> {
        let api = self.api.as_deref().map(parse_api).transpose()?;
        Ok(InterceptionRule {
            api,
            topic: self.topic.clone(),
            partition: self.partition,
            group: self.group.clone(),
            transactional_id: self.transactional_id.clone(),
            client_id: self.client_id.clone(),
            node: self.node,
            needs_selection: self.needs_selection,
            skip: self.skip,
            chance: self.chance,
            times: self.times,
            delay_ms: self.delay_ms,
            delays_response: self.after,
            action: self.to_action(api)?,
            ..InterceptionRule::default()
        })
    }

    fn to_action(&self, api: Option<ClientApi>) -> Result<InterceptionAction, ClusterError> {
        let invalid = |text: &str| Err(ClusterError::InvalidOption(text.to_owned()));
        let failure = self.error.as_deref().map(|text| match (api, self.after) {
            (Some(ClientApi::SchemaRegistry), false) => {
                parse_registry_error(text).map(InterceptionAction::RejectRegistry)
            }
            (Some(ClientApi::SchemaRegistry), true) => {
                parse_registry_error(text).map(InterceptionAction::FailRegistryAfterServing)
            }
            (_, false) => parse_error_code(text).map(InterceptionAction::Reject),
            (_, true) => parse_error_code(text).map(InterceptionAction::FailAfterServing),
        });
        match (failure.transpose()?, self.drop_response) {
            (None, _) if self.after && self.delay_ms == 0 => invalid(
                "after=True requires error= or delay=; pass what the response should get, or omit after",
            ),
            (None, false) => Ok(InterceptionAction::Serve),
            (None, true) => Ok(InterceptionAction::DropResponse),
            (Some(action), false) => Ok(action),
            (Some(_), true) => invalid(
                "error= and drop_response=True contradict each other, because a dropped response cannot carry an \
                 error; pass only one of them",
            ),
        }
    }
}

fn client_apis() -> impl Iterator<Item = ClientApi> {
    ApiKey::ALL.iter().copied().map(ClientApi::Kafka).chain([ClientApi::SchemaRegistry])
}

fn parse_api(text: &str) -> Result<ClientApi, ClusterError> {
    let is_match = |api: &ClientApi| {
        api.name().eq_ignore_ascii_case(text)
            || matches!(api, ClientApi::Kafka(key) if text.parse() == Ok(*key as i16))
    };
    client_apis().find(is_match).ok_or_else(|| {
        let expected = "the name or number of a Kafka API, such as \"Produce\"";
        unknown_name_error("api", text, expected, &InterceptionSpec::api_names())
    })
}

/// Parses an HTTP error status, or an error code of the Schema Registry, which begins with its status.
fn parse_registry_error(text: &str) -> Result<u32, ClusterError> {
    match text.parse() {
        Ok(code @ (400..=599 | 40_000..=59_999)) => Ok(code),
        _ => Err(ClusterError::InvalidOption(format!(
            "error={text:?} is not an error of the Schema Registry; expected an error code such as 50001, or an \
             HTTP status from 400 to 599"
        ))),
    }
}

fn parse_error_code(text: &str) -> Result<ErrorCode, ClusterError> {
    let is_match = |code: &ErrorCode| {
        let name = code.name().unwrap_or_default();
        *code != ErrorCode::NONE && (name.eq_ignore_ascii_case(text) || text.parse() == Ok(code.0))
    };
    ErrorCode::ALL.iter().copied().find(is_match).ok_or_else(|| {
        let expected = "the name or number (not 0) of a Kafka error, such as \"NOT_LEADER_OR_FOLLOWER\"";
        unknown_name_error("error", text, expected, &InterceptionSpec::error_names())
    })
}

fn unknown_name_error(argument: &str, text: &str, expected: &str, names: &[&str]) -> ClusterError {
    let similar: Vec<String> = similar_names(text, names).iter().map(|name| format!("{name:?}")).collect();
    let hint =
        if similar.is_empty() { String::new() } else { format!("; did you mean {}?", similar.join(" or ")) };
    ClusterError::InvalidOption(format!("{argument}={text:?} is unknown; expected {expected}{hint}"))
}

/// Returns the names that `text` may have meant. It can be a misspelling, a substring (`Commit`), a class
/// name (`NotCoordinatorError`), or the former name of an error (`NOT_LEADER_FOR_PARTITION`).
fn similar_names<'a>(text: &str, names: &[&'a str]) -> Vec<&'a str> {
    let word = normalize_name(text);
    let matching = |is_similar: &dyn Fn(&str) -> bool| {
        let mut found: Vec<&str> =
            names.iter().copied().filter(|name| is_similar(&normalize_name(name))).collect();
        found.sort_by_key(|name| name.len().abs_diff(text.len()));
        found.truncate(SUGGESTIONS_MAX);
        found
    };
    let candidates = [
        matching(&|name| !word.is_empty() && name.contains(&word)),
        nearest_among(text, names.iter().copied()).into_iter().collect(),
        matching(&|name| word.contains(name)),
        matching(&|name| word.get(..COMMON_PREFIX_MIN).is_some_and(|prefix| name.starts_with(prefix))),
    ];
    candidates.into_iter().find(|found| !found.is_empty()).unwrap_or_default()
}

/// Converts a name to lowercase without separators, and unifies "timeout" and "timed out", which both occur
/// in Kafka's names.
fn normalize_name(name: &str) -> String {
    name.to_ascii_lowercase().replace(['_', '-', ' '], "").replace("timedout", "timeout")
}
