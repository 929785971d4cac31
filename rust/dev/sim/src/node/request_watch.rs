//! Checks that every request ends in bounded time (P11), whether or not its client still waits for it.

use std::rc::Rc;

use chronik_wire::api::ApiKey;
use chronik_wire::types::NodeId;

use super::NodeClock;
use crate::environment::Environment;

/// The longest that a request may run, in milliseconds on its node's clock. It is three times the longest timeout that
/// a simulated client passes or that applies to it.
pub(crate) const REQUEST_MS_MAX: u64 = 45_000;

/// A request that a node is executing. It is checked when it ends, is cancelled, or is dropped with its node.
pub(super) struct RunningRequest {
    env: Rc<Environment>,
    clock: Rc<NodeClock>,
    node: NodeId,
    is_pinned: bool,
    api: Option<ApiKey>,
    started_us: u64,
}

impl RunningRequest {
    pub(super) fn start(
        env: &Rc<Environment>,
        clock: &Rc<NodeClock>,
        node: NodeId,
        is_pinned: bool,
        frame: &[u8],
    ) -> RunningRequest {
        env.running_requests.update(|count| count + 1);
        let api = frame.first_chunk().and_then(|key| ApiKey::from_i16(i16::from_be_bytes(*key)));
        let (env, clock) = (Rc::clone(env), Rc::clone(clock));
        RunningRequest { started_us: env.now_us(), env, clock, node, is_pinned, api }
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        let RunningRequest { env, clock, node, is_pinned, api, started_us } = self;
        env.running_requests.update(|count| count - 1);
        let age_ms = clock.now_ms(env.now_us()) - clock.now_ms(*started_us);
        if age_ms > REQUEST_MS_MAX && !env.was_impaired_since(*node, *started_us) {
            let (api, started_ms) = (api.map_or("unknown", ApiKey::name), *started_us / 1_000);
            let address = if *is_pinned { "pinned" } else { "normal" };
            env.findings.report(
                "endless-request",
                format!("{api} at the {address} address of node {node} ran for {age_ms} ms from {started_ms} ms on"),
            );
        }
    }
}
