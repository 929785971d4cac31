//! Serves a client's connection with the production code, on the node's simulated clock.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::Connection;
use chronik_broker::security::{Mechanism, SaslSettings};
use chronik_transport::connection::{BrokerService, DisconnectReason, Driver, PerConnectionLimits, serve};

use super::request_watch::RunningRequest;
use super::{Node, NodeClock};
use crate::engine::TaskOwner;
use crate::environment::{Environment, Event};
use crate::registry_endpoint::RegistryEndpoint;
use crate::sockets::{Listener, NodeEnd, Socket};

/// Connections take turns with these sizes. With the real one, the small logs of a schedule would never be streamed.
const FETCH_CHUNK_SIZES: [usize; 5] = [128, 256, 512, 2_048, chronik_broker::limits::FETCH_CHUNK_BYTES];

impl Node {
    /// Spawns the task that serves a new connection on one of the shards.
    pub(crate) fn accept(&self, env: &Rc<Environment>, socket: Rc<Socket>) {
        let Socket { id, node, listener, .. } = *socket;
        let (disk, stops_silently) = (self.disk.clone(), Rc::clone(&self.stops_silently));
        let stream = NodeEnd { env: Rc::clone(env), socket, disk, stops_silently };
        let shard = &self.shards[id as usize % self.shards.len()];
        let (broker, tasks, env) = (Rc::clone(&shard.broker), env.tasks.borrow(), Rc::clone(env));
        if listener == Listener::Registry {
            let endpoint = RegistryEndpoint { id: node, broker, env };
            return tasks
                .spawn(TaskOwner::Node(node), Box::pin(async move { _ = endpoint.serve(stream).await }));
        }
        let connection =
            Connection::new(id, SocketAddr::from(([127, 0, 0, 1], 1)), listener != Listener::Kafka);
        let connection =
            if listener == Listener::Sasl { connection.with_sasl(sasl_settings()) } else { connection };
        let connection =
            connection.with_streamed_fetches(FETCH_CHUNK_SIZES[id as usize % FETCH_CHUNK_SIZES.len()]);
        let limits = PerConnectionLimits::from(&broker.node().settings().connections);
        let (watch_env, clock) = (Rc::clone(&env), Rc::clone(&self.clock));
        let watch = move |connection: &Rc<Connection>, frame: &Bytes| {
            RunningRequest::start(&watch_env, &clock, node, connection.pinned, frame)
        };
        let service = BrokerService::new(broker, connection, watch);
        let driver = SimDriver { env: Rc::clone(&env), clock: Rc::clone(&self.clock), wakes_at_us: 0 };
        // A simulated read is pending only if the stream is open and empty.
        let serving = serve((stream, |_| true), service, driver, Rc::clone(&shard.budget), limits);
        let task = async move {
            let reason = serving.await;
            if !matches!(reason, DisconnectReason::ByClient) {
                env.print_event(|| format!("node {node} closes a connection: {reason}"));
            }
        };
        tasks.spawn(TaskOwner::Node(node), Box::pin(task));
    }
}

struct SimDriver {
    env: Rc<Environment>,
    clock: Rc<NodeClock>,
    /// The time of the earliest wake-up that was scheduled, in simulated microseconds.
    wakes_at_us: u64,
}

impl Driver for SimDriver {
    fn now(&self) -> Duration {
        Duration::from_millis(self.clock.now_ms(self.env.now_us()))
    }

    fn wake_by(&mut self, due: Duration, context: &mut Context<'_>) {
        let now_us = self.env.now_us();
        let at_us = self.clock.to_simulated_us(due.as_millis() as u64).max(now_us + 1);
        if self.wakes_at_us <= now_us || at_us < self.wakes_at_us {
            self.wakes_at_us = at_us;
            self.env.event_queue.borrow_mut().schedule(at_us, Event::Wake(context.waker().clone()));
        }
    }

    fn yield_now(&mut self, context: &mut Context<'_>) {
        self.env.schedule_after(1, Event::Wake(context.waker().clone()));
    }
}

/// Returns SASL/PLAIN settings without static users, so passwords are verified against the SCRAM credentials
/// in the metadata.
fn sasl_settings() -> Arc<SaslSettings> {
    Arc::new(SaslSettings {
        mechanisms: vec![Mechanism::Plain],
        plain_users: BTreeMap::new(),
        token_rules: None,
        reauthentication_ms: BTreeMap::new(),
        failure_delay_ms: 100,
    })
}
