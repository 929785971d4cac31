//! Clients of the Schema Registry, which register, delete and read schemas at random nodes. They check three rules:
//!
//! - No id ever has two schemas.
//! - A schema whose registration was acknowledged is found at every node, unless its deletion was requested.
//! - Each live version of a subject can read the one before it.
//!
//! Every schema is an Avro enum, which can read another exactly if it has all of its symbols, so the last rule needs no
//! code of the registry. A client adds a symbol of its own to the newest version. Two clients that extend the same
//! version therefore conflict, and only one of them may succeed.

use std::cell::RefMut;
use std::collections::BTreeSet;

use chronik_wire::types::NodeId;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::schema_ledger::{SchemaLedger, SchemaVersion};
use super::{Client, REQUEST_TIMEOUT_US};
use crate::registry_endpoint::with_length;
use crate::sockets::{ClientEnd, Listener};

const REGISTRY_FULL: &str = r#""error_code":42209"#;
/// Time after which the clients move on to a new subject, in microseconds. It keeps the schemas small.
const SUBJECT_LIFETIME_US: u64 = 1_000_000;
/// Clients register only at multiples of this time, in microseconds, so that registrations are often concurrent.
const REGISTRATION_INTERVAL_US: u64 = 50_000;

#[derive(Deserialize)]
struct Enum {
    symbols: BTreeSet<String>,
}

#[derive(Deserialize)]
struct SchemaById {
    schema: String,
}

struct RegistryUser(Client);

/// Uses the registry until the workload closes, and then checks all subjects.
pub(super) async fn use_registry(client: Client) {
    let user = RegistryUser(client);
    while !user.0.is_closing() {
        match user.0.random.below(10) {
            0 => user.delete().await,
            1 => user.read_by_id(user.pick_acknowledged()).await,
            _ => user.extend_subject().await,
        };
        user.0.pause_between_requests().await;
    }
    user.read_versions("").await;
}

impl RegistryUser {
    /// Registers the newest version with one more symbol, and immediately reads it at any node.
    async fn extend_subject(&self) -> Option<()> {
        let env = &self.0.workload.env;
        let subject = format!("s{}-value", env.now_us() / SUBJECT_LIFETIME_US);
        let mut symbols = self.read_versions(&subject).await?.last().map(symbols_of).unwrap_or_default();
        // All subjects begin with the same schema, so that they share an id.
        symbols.insert(if symbols.is_empty() {
            "FIRST".to_owned()
        } else {
            format!("S{}", env.allocate_id())
        });
        self.0.sleep(REGISTRATION_INTERVAL_US - env.now_us() % REGISTRATION_INTERVAL_US).await;
        let body = json!({"schema": json!({"type": "enum", "name": "E", "symbols": symbols}).to_string()});
        let request = format!("POST /subjects/{subject}/versions\n{body}");
        let Ok(registered) = self.call::<SchemaVersion>(self.0.random_node(), request, &[409]).await? else {
            self.0.workload.observations.record_rare_path("schemas_conflicted");
            return None;
        };
        self.0.workload.observations.record_rare_path("schemas_registered");
        self.check_id(registered.id, &registered.schema);
        self.ledger().acknowledged.push(registered.clone());
        self.read_by_id(Some(registered)).await
    }

    /// Soft-deletes a recent version, and sometimes deletes it permanently.
    async fn delete(&self) -> Option<()> {
        let version = self.ledger().acknowledged.iter().nth_back(self.0.random.below(4) as usize).cloned()?;
        self.ledger().record_deletion(&version);
        let steps: &[bool] = if self.0.random.chance(500) { &[false] } else { &[false, true] };
        for permanent in steps {
            let SchemaVersion { subject, version, .. } = &version;
            let request = format!("DELETE /subjects/{subject}/versions/{version}?permanent={permanent}\n");
            self.call::<i32>(self.0.random_node(), request, &[404]).await?.ok()?;
        }
        self.0.workload.observations.record_rare_path("schemas_deleted");
        Some(())
    }

    async fn read_by_id(&self, acknowledged: Option<SchemaVersion>) -> Option<()> {
        let (acknowledged, node) = (acknowledged?, self.0.random_node());
        match self.call::<SchemaById>(node, format!("GET /schemas/ids/{}\n", acknowledged.id), &[404]).await?
        {
            Ok(found) => self.check_id(acknowledged.id, &found.schema),
            Err(_) => self.report_missing(node, &acknowledged),
        }
        Some(())
    }

    /// Reads and checks the live versions of the subjects that begin with `prefix`.
    async fn read_versions(&self, prefix: &str) -> Option<Vec<SchemaVersion>> {
        let (node, acknowledged_before) = (self.0.random_node(), self.ledger().acknowledged.len());
        let request = format!("GET /schemas?subjectPrefix={prefix}\n");
        let versions: Vec<SchemaVersion> = self.call(node, request, &[]).await?.ok()?;
        versions.iter().for_each(|version| self.check_id(version.id, &version.schema));
        for (earlier, later) in versions.iter().zip(versions.iter().skip(1)) {
            if earlier.subject == later.subject && !symbols_of(later).is_superset(&symbols_of(earlier)) {
                self.0.report_violation(&format!(
                    "node {node} has incompatible versions: {earlier:?}, {later:?}"
                ));
            }
        }
        let is_missing =
            |expected: &&SchemaVersion| expected.subject.starts_with(prefix) && !versions.contains(expected);
        let missing: Vec<_> =
            self.ledger().acknowledged[..acknowledged_before].iter().filter(is_missing).cloned().collect();
        missing.iter().for_each(|expected| self.report_missing(node, expected));
        Some(versions)
    }

    /// Returns the body of a success, or a status in `expected_errors`. Returns `None` if the node is unavailable.
    async fn call<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: String,
        expected_errors: &[u16],
    ) -> Option<Result<T, u16>> {
        let env = &self.0.workload.env;
        let connection = ClientEnd::connect(env, node, Listener::Registry);
        let response = connection.call(with_length(request.as_bytes()), REQUEST_TIMEOUT_US).await.ok()?;
        let (status, body) =
            (u16::from_be_bytes([response[0], response[1]]), String::from_utf8_lossy(&response[2..]));
        env.print_operation(|| format!("{} at node {node}: {request:?} -> {status} {body}", self.0.name));
        match status {
            200 => {
                return Some(
                    Ok(serde_json::from_str(&body).expect("the registry's response can be decoded")),
                );
            }
            500 => self.0.workload.observations.record_rare_path("registry_unavailable"),
            // A low memory limit leaves space for few schemas.
            _ if body.contains(REGISTRY_FULL) => {}
            _ if expected_errors.contains(&status) => return Some(Err(status)),
            _ => self.0.report_violation(&format!("node {node} responded to {request:?} with {body}")),
        }
        None
    }

    fn check_id(&self, id: i32, schema: &str) {
        if let Some(other) = self.ledger().bind_id(id, schema) {
            self.0.report_violation(&format!("schema id {id} has two schemas: {other} and {schema}"));
        }
    }

    fn report_missing(&self, node: NodeId, acknowledged: &SchemaVersion) {
        if !self.ledger().may_be_deleted(acknowledged) {
            self.0.report_violation(&format!("node {node} lacks an acknowledged schema: {acknowledged:?}"));
        }
    }

    fn pick_acknowledged(&self) -> Option<SchemaVersion> {
        self.0.random.pick(&self.ledger().acknowledged).cloned()
    }

    fn ledger(&self) -> RefMut<'_, SchemaLedger> {
        self.0.workload.observations.schemas.borrow_mut()
    }
}

fn symbols_of(version: &SchemaVersion) -> BTreeSet<String> {
    serde_json::from_str::<Enum>(&version.schema).expect("every schema is an enum").symbols
}
