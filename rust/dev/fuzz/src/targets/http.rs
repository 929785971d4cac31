//! Fuzzes HTTP requests, up to and including their authentication. Every response must be well formed, and no
//! client may get data without the password.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::security::{Mechanism, SaslSettings, Secret};
use chronik_broker::{Histogram, NodeState};
use chronik_http::{Activity, BrokerTask, Endpoints, LocalNode, Site};

use super::broker::node::Node;
use crate::FuzzOutcome;

/// `alice:tiger` in base64, without the characters that also encode padding bits.
const CREDENTIALS: &str = "YWxpY2U6dGlnZX";

/// Sends the input to a web UI with SASL authentication.
pub fn run(data: &[u8]) -> FuzzOutcome {
    thread_local! {
        // HTTP requests change nothing, so one node serves all inputs.
        static NODE: Node = Node::start();
    }
    let state = NODE.with(Node::state);
    let sasl = SaslSettings {
        mechanisms: vec![Mechanism::Plain, Mechanism::OauthBearer],
        plain_users: [("alice".to_owned(), Secret::new("tiger"))].into(),
        token_rules: None,
        reauthentication_ms: BTreeMap::new(),
        failure_delay_ms: 0,
    };
    let memory = Arc::clone(&state.config.memory);
    let nodes = move || {
        vec![Box::new(NodeWithoutShard(Arc::clone(&state), Histogram::default())) as Box<dyn LocalNode>]
    };
    let site = Site::new(Endpoints::All, Vec::new(), Some(Arc::new(sasl)), Arc::new(nodes), &memory);
    let mut response = Vec::new();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let mut stream = tokio::io::join(data, &mut response);
    let serve = async { site.serve(&mut stream, [127, 0, 0, 1].into(), None, &Activity::default()).await };
    runtime.expect("a runtime").block_on(serve);
    if response.is_empty() {
        return FuzzOutcome::Rejected;
    }
    let (request, response) = (String::from_utf8_lossy(data), String::from_utf8_lossy(&response));
    let is_served = response_statuses(&response).contains(&"200");
    let is_public = request.contains("/healthz") || request.contains("/readyz");
    assert!(
        !is_served || is_public || request.contains(CREDENTIALS),
        "served without the password: {request}"
    );
    FuzzOutcome::accepted_if(is_served)
}

/// Checks that `output` is a sequence of well-formed responses, and returns their statuses.
fn response_statuses(mut output: &str) -> Vec<&str> {
    let mut statuses = Vec::new();
    while !output.is_empty() {
        let (head, rest) = output.split_once("\r\n\r\n").expect("a complete head");
        assert!(head.starts_with("HTTP/1.1 ") || head.starts_with("HTTP/1.0 "), "{head}");
        statuses.extend(head.split(' ').nth(1));
        let length = head
            .to_ascii_lowercase()
            .lines()
            .find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
        // The response to HEAD has no body.
        let has_body = !rest.is_empty() && !rest.starts_with("HTTP/1.");
        output = if has_body { rest.get(length.expect("a length")..).expect("a whole body") } else { rest };
    }
    statuses
}

/// Returns requests for the web UI, its data, the readiness check and the metrics.
pub fn seeds() -> Vec<Vec<u8>> {
    let request = |target: &str| {
        let headers = "Host: localhost:8080\r\nOrigin: http://localhost:8080";
        format!("GET {target} HTTP/1.1\r\n{headers}\r\nAuthorization: Basic {CREDENTIALS}I=\r\n\r\n")
            .into_bytes()
    };
    ["/", "/readyz", "/metrics", "/api/cluster", "/api/topics?search=a%20b&start=1"].map(request).into()
}

/// A node that drops the tasks for its shard, so that Kafka requests fail immediately. Other targets cover
/// those requests.
struct NodeWithoutShard(Arc<NodeState>, Histogram);

impl LocalNode for NodeWithoutShard {
    fn state(&self) -> &Arc<NodeState> {
        &self.0
    }

    fn stats(&self) -> BTreeMap<String, u64> {
        chronik_node::testing::initial_stats()
    }

    fn disk_sync_histogram(&self) -> &Histogram {
        &self.1
    }

    fn wall_ms(&self) -> i64 {
        0
    }

    fn now_us(&self) -> u64 {
        0
    }

    fn submit_task(&self, _work: BrokerTask) {}

    fn spawn_worker(&self, _task: chronik_http::WorkerTask) {}
}
