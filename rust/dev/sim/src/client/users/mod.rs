//! Users that authenticate with SASL and produce while their passwords and ACLs change.
//!
//! The clients check three rules:
//!
//! - A rejected request has no effect.
//! - A user who never had a permission is always rejected.
//! - A user who always had a permission is never rejected, because real clients do not retry authorization
//!   errors.
//!
//! `revocations` checks that access ends.

mod operator;
mod revocations;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use chronik_history::Text;
use chronik_wire::api::Request;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use chronik_wire::types::NodeId;

pub(crate) use self::operator::{churn_password_and_acls, create_users};
pub(super) use self::revocations::revoke_and_probe;
use super::connection::Connections;
use super::requests::{self, FETCH_VERSIONS, PRODUCE_VERSION_TRANSACTION_V1};
use super::{Client, REQUEST_TIMEOUT_US, TopicPartition};
use crate::sockets::Listener;

/// The topic for which users can be granted write permission.
pub(super) const GUARDED_TOPIC: &str = "guarded";
const PASSWORD: &str = "secret";
const TIMEOUT_MS: i32 = 1_000;
/// Exclusive upper bound on the number of writes in one authenticated session.
const SESSION_WRITES_MAX: u64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum User {
    /// Always has a valid password and write permission.
    Steady,
    /// Has a password and write permission that are changed and removed at random.
    Changing,
    /// Always has a valid password, but never write permission.
    Guest,
}

impl User {
    pub(super) const ALL: [User; 3] = [User::Steady, User::Changing, User::Guest];

    fn name(self) -> String {
        format!("{self:?}")
    }
}

/// The partitions that users write to, and the values that were rejected or stored.
pub(super) struct UserWrites {
    guarded: TopicPartition,
    /// A partition that no user may write to. If a user's record gets there, the history checker reports it
    /// as a value that no producer sent.
    forbidden: TopicPartition,
    rejected: RefCell<BTreeSet<Text>>,
    stored: RefCell<BTreeSet<Text>>,
}

impl UserWrites {
    pub(super) fn new(guarded: TopicPartition, forbidden: TopicPartition) -> Rc<UserWrites> {
        Rc::new(UserWrites { guarded, forbidden, rejected: RefCell::default(), stored: RefCell::default() })
    }

    /// Reports a value that was rejected but is in the log. Either fact can be observed first, so both the
    /// writer and the reader call this.
    fn check_rejected_value_not_stored(&self, client: &Client, value: &Text) {
        if self.rejected.borrow().contains(value) && self.stored.borrow().contains(value) {
            client.report_violation(&format!("{value} was rejected but is in the log"));
        }
    }
}

/// Repeatedly authenticates at a random node and sends both permitted and forbidden requests.
pub(super) async fn run_user(client: Client, user: User, writes: Rc<UserWrites>) {
    while !client.is_closing() {
        let connection = Connections::new(&client.workload.env, &client.name);
        UserSession { client: &client, user, node: client.random_node(), connection }.run(&writes).await;
        client.back_off().await;
    }
}

/// Reads the topic that users write to, and checks that it contains no rejected write.
pub(super) async fn audit_user_writes(client: Client, writes: Rc<UserWrites>) {
    let mut position = 0;
    while !client.is_closing() {
        client.long_pause().await;
        let request = requests::build_fetch_request(&writes.guarded, position, 0, "");
        let response = client.send_request(client.random_node(), true, FETCH_VERSIONS[0], &request).await;
        let topics = response.into_iter().flat_map(|response| response.responses);
        for data in topics.flat_map(|topic| topic.partitions) {
            let (records, next) = requests::decode_visible_records(&data, position);
            position = next.unwrap_or(position);
            for record in records {
                client.workload.observations.record_rare_path("writes_of_users_read");
                writes.stored.borrow_mut().insert(record.value.clone());
                writes.check_rejected_value_not_stored(&client, &record.value);
            }
        }
    }
}

/// One connection of a user. It goes to a pinned address, which forwards writes to the leader, and it ends at
/// the first failure.
struct UserSession<'a> {
    client: &'a Client,
    user: User,
    node: NodeId,
    connection: Connections,
}

impl UserSession<'_> {
    async fn run(&self, writes: &UserWrites) -> Option<()> {
        let UserSession { client, user, node, .. } = self;
        self.send_request(1, &SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }).await?;
        let auth_bytes = format!("\0{user:?}\0{PASSWORD}").into();
        let code = self.send_request(2, &SaslAuthenticateRequest { auth_bytes }).await?.error_code;
        if !code.is_none() {
            client.workload.observations.record_rare_path("logins_refused");
            if *user != User::Changing {
                client.report_violation(&format!(
                    "node {node} rejected a password that has never changed: {code}"
                ));
            }
            return None;
        }
        // No user may create ACLs. If this request took effect, the guest's writes would succeed and be
        // reported.
        self.send_request(operator::ACLS_VERSION, &operator::create_write_acl_request(&User::Guest.name()))
            .await?;
        for _ in 0..client.random.below(SESSION_WRITES_MAX) {
            self.write(writes).await?;
            client.back_off().await;
        }
        Some(())
    }

    async fn write(&self, writes: &UserWrites) -> Option<()> {
        let UserSession { client, user, node, .. } = self;
        let value = Text::from(format!("{}-{}", client.name, client.workload.env.now_us()));
        let request = |partition| {
            let batch = BatchBuilder::new().record(0, Some(value.as_bytes()), Some(value.as_bytes()));
            requests::build_produce_request(partition, batch, TIMEOUT_MS)
        };
        let mut combined = request(&writes.guarded);
        combined.topic_data.extend(request(&writes.forbidden).topic_data);
        for topic in self.send_request(PRODUCE_VERSION_TRANSACTION_V1, &combined).await?.responses {
            let code = topic.partition_responses[0].error_code;
            let is_rejected = code == ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            let is_wrong = match (topic.name == GUARDED_TOPIC, user) {
                (true, User::Steady) => is_rejected,
                (true, User::Changing) => false,
                _ => !is_rejected,
            };
            if is_wrong {
                client.report_violation(&format!(
                    "node {node} responded to {user:?} with {code} for {}",
                    topic.name
                ));
            }
            if is_rejected && topic.name == GUARDED_TOPIC {
                client.workload.observations.record_rare_path("writes_refused");
                writes.rejected.borrow_mut().insert(value.clone());
                writes.check_rejected_value_not_stored(client, &value);
            }
        }
        (!client.is_closing()).then_some(())
    }

    async fn send_request<R: Request>(&self, version: i16, request: &R) -> Option<R::Response> {
        self.connection
            .send_request(REQUEST_TIMEOUT_US, self.node, Listener::Sasl, version, request)
            .await
            .ok()
    }
}
