//! Dispatches a request frame to the handler of its API. One table lists the handlers of all supported APIs.

use std::rc::Rc;

use bytes::Bytes;
use chronik_security::ANONYMOUS;
use chronik_wire::api::ApiKey;
use chronik_wire::codec::Reader;
use chronik_wire::header::{HeaderError, RequestHeader, encode_unsupported_version_response};
use chronik_wire::messages::describe_cluster::HealthCheck;

use crate::api::authentication::process_raw_token;
use crate::api::execution::{EncodedResponse, UNENCODABLE, report_malformed, run, run_intercepted};
use crate::api::handlers;
use crate::api::holding::Hold;
use crate::api::interception::check_reachable;
use crate::api::limit_errors;
use crate::api::parts::BrokerParts;
use crate::api::permissions::Permissions;
use crate::api::request::{Context, DispatchResult, is_read};
use crate::api::revocation::{check_access, is_revocable};
use crate::api::versions::apis_for_unsupported_version;
use crate::state::connection::{CloseReason, Connection, RequestClass};
use crate::state::counters::{BrokerCounters, increment};
use crate::state::release::Release;
use crate::state::runtime::LocalFuture;
use crate::state::timeline::InFlightRequest;

/// One row of the dispatch table: an API key and its handler. The supported versions are those of
/// [`ApiKey::versions`].
struct Api {
    key: ApiKey,
    run: fn(Context, RequestHeader, Reader) -> LocalFuture<EncodedResponse>,
}

macro_rules! apis {
    ($($key:ident => $module:ident $(of $request:ident)? $(, $interception:ident)?;)*) => {
        /// The dispatch table, with one row for every supported API.
        static APIS: &[Api] = &[$(Api {
            key: ApiKey::$key,
            run: |context, header, reader| {
                Box::pin(apis!(@run $($interception)?)(
                    context,
                    header,
                    reader,
                    handlers::$module::handle$(::<chronik_wire::messages::$request>)?,
                ))
            },
        }),*];
    };
    (@run) => { run_intercepted };
    // The handler applies interceptions itself, so that only the matching topics and partitions fail.
    (@run by_topic) => { run };
}

apis! {
    Produce => produce, by_topic;
    Fetch => fetch, by_topic;
    ListOffsets => list_offsets;
    Metadata => metadata, by_topic;
    OffsetCommit => offset_commit;
    OffsetFetch => offset_fetch;
    FindCoordinator => find_coordinator;
    JoinGroup => join_group;
    Heartbeat => heartbeat;
    LeaveGroup => leave_group;
    SyncGroup => sync_group;
    DescribeGroups => describe_groups;
    ListGroups => list_groups;
    SaslHandshake => sasl_handshake;
    ApiVersions => api_versions;
    CreateTopics => create_topics;
    DeleteTopics => delete_topics;
    DeleteRecords => delete_records;
    InitProducerId => init_producer_id;
    OffsetForLeaderEpoch => offset_for_leader_epoch;
    AddPartitionsToTxn => add_partitions_to_txn;
    AddOffsetsToTxn => add_offsets_to_txn;
    EndTxn => end_txn;
    WriteTxnMarkers => write_txn_markers;
    TxnOffsetCommit => txn_offset_commit;
    DescribeAcls => describe_acls;
    CreateAcls => create_acls;
    DeleteAcls => delete_acls;
    DescribeConfigs => describe_configs;
    AlterConfigs => alter_configs;
    AlterReplicaLogDirs => alter_replica_log_dirs;
    DescribeLogDirs => describe_log_dirs;
    SaslAuthenticate => sasl_authenticate;
    CreatePartitions => create_partitions;
    CreateDelegationToken => create_delegation_token;
    RenewDelegationToken => renew_delegation_token;
    ExpireDelegationToken => expire_delegation_token;
    DescribeDelegationToken => describe_delegation_token;
    DeleteGroups => delete_groups;
    ElectLeaders => elect_leaders;
    IncrementalAlterConfigs => incremental_alter_configs;
    AlterPartitionReassignments => alter_partition_reassignments;
    ListPartitionReassignments => list_partition_reassignments;
    OffsetDelete => offset_delete;
    DescribeClientQuotas => describe_client_quotas;
    AlterClientQuotas => alter_client_quotas;
    DescribeUserScramCredentials => describe_user_scram_credentials;
    AlterUserScramCredentials => alter_user_scram_credentials;
    DescribeQuorum => describe_quorum;
    UpdateFeatures => update_features;
    DescribeCluster => describe_cluster;
    DescribeProducers => describe_producers;
    UnregisterBroker => unregister_broker;
    DescribeTransactions => describe_transactions;
    ListTransactions => list_transactions;
    ConsumerGroupHeartbeat => consumer_group_heartbeat;
    ConsumerGroupDescribe => consumer_group_describe;
    ListConfigResources => list_config_resources;
    DescribeTopicPartitions => describe_topic_partitions;
    ShareGroupHeartbeat => share_group_heartbeat;
    ShareGroupDescribe => share_group_describe;
    ShareFetch => share_fetch;
    ShareAcknowledge => share_acknowledge;
    InitializeShareGroupState => share_group_state of InitializeShareGroupStateRequest;
    ReadShareGroupState => share_group_state of ReadShareGroupStateRequest;
    WriteShareGroupState => share_group_state of WriteShareGroupStateRequest;
    DeleteShareGroupState => share_group_state of DeleteShareGroupStateRequest;
    ReadShareGroupStateSummary => share_group_state of ReadShareGroupStateSummaryRequest;
    StreamsGroupHeartbeat => streams_group_heartbeat;
    StreamsGroupDescribe => streams_group_describe;
    DescribeShareGroupOffsets => describe_share_group_offsets;
    AlterShareGroupOffsets => alter_share_group_offsets;
    DeleteShareGroupOffsets => delete_share_group_offsets;
}

/// Handles one request frame. Returns the response frame in chunks, or `None` for a Produce with `acks=0`.
/// Neither frame includes the length prefix.
pub(crate) async fn handle(broker: Rc<BrokerParts>, connection: &Connection, frame: Bytes) -> DispatchResult {
    increment(&broker.node.counters.requests);
    connection.wait_until_unmuted(&*broker.runtime).await;
    if connection.auth.expects_raw_token() {
        return Box::pin(process_raw_token(&broker, connection, frame)).await;
    }
    // A client that re-authenticates is checked with its new credential.
    if is_revocable(&broker, connection)
        && let Some(api) =
            api_of(&frame).filter(|api| !matches!(api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate))
    {
        check_access(&broker, connection, api).await?;
    }
    let received_ms = broker.runtime.now_ms();
    let write_order = match request_class(&frame) {
        RequestClass::Commit => Some(Rc::new(Some(connection.lock_write_order().await).into())),
        RequestClass::Produce | RequestClass::Ordered | RequestClass::Read => None,
    };
    let frame_bytes = frame.len();
    let arrived_ms = broker.runtime.now_ms();
    let mut reader = Reader::new(frame);
    let release = broker.node.release_for(connection);
    let header = match RequestHeader::read(&mut reader) {
        Ok(header) => header,
        Err(error) => return respond_to_bad_header(&broker.node.counters, release, &error),
    };
    // The health check must also work on a node that presents a Kafka release without DescribeCluster.
    let is_offered = release.supports_api_version(header.api, header.version)
        || (header.api == ApiKey::DescribeCluster
            && header.client_id.as_deref() == Some(HealthCheck::CLIENT_ID));
    if !is_offered && header.api == ApiKey::ApiVersions {
        return reject_api_versions_request(release, header.correlation_id);
    }
    let Some(api) = APIS.iter().find(|api| api.key == header.api) else {
        return Err(CloseReason::Unsupported { api_key: header.api as i16, version: header.version });
    };
    if !connection.auth.try_admit_request(header.api, arrived_ms) {
        return Err(CloseReason::NotAuthenticated(header.api));
    }
    let arrived_us = broker.runtime.now_us();
    let in_flight = begin_trace(&broker, connection, &header, arrived_us);
    let trace = in_flight.as_ref().map(InFlightRequest::trace);
    let hold = Hold::begin(&broker, connection, (&header, &reader), trace.as_ref());
    let context = Context {
        permissions: Permissions::for_connection(&broker.node.access, connection, header.api),
        broker: Rc::clone(&broker),
        connection: connection.clone(),
        version: header.version,
        client_id: header.client_id.clone(),
        received_ms,
        arrived_ms,
        rebalance_wait_ms: 0,
        frame_bytes,
        trace,
        hold: hold.clone(),
        write_order,
    };
    let mut encoded = match check_reachable(&context, api.key) {
        Ok(()) if is_offered => (api.run)(context, header, reader).await,
        // The presented Kafka release lacks this API version, so close the connection, as Kafka does. Doing
        // so this late records the request and the reason on the timeline.
        Ok(()) => Err(CloseReason::NotInRelease {
            api: header.api,
            version: header.version,
            release: release.to_string(),
        }),
        Err(reason) => Err(reason),
    };
    // The responses to earlier batches are still sent, because their retries could be duplicates.
    if connection.requester.is_superseded() && api.key != ApiKey::Produce {
        encoded = Err(CloseReason::Superseded);
    }
    if let (Some(hold), Ok((response, error))) = (hold, &mut encoded) {
        let (response, error) = (response.take(), *error);
        encoded = Box::pin(hold.after_serving(response)).await.map(|response| (response, error));
    }
    let end_us = broker.runtime.now_us();
    if connection.is_client() {
        let result = encoded.as_ref().map(|(_, error)| *error);
        limit_errors::record(&broker.node.config.reached_limits, connection, api.key, result);
        let error = result.unwrap_or_default();
        broker.node.counters.request_timings.record_request(
            api.key,
            end_us.saturating_sub(arrived_us),
            error,
        );
    }
    if let Some(in_flight) = in_flight {
        in_flight.end(end_us, encoded.as_ref().map(|(_, error)| *error).map_err(CloseReason::to_string));
    }
    let (response, _) = encoded?;
    match response {
        Some(response) if connection.auth.has_failed() => Err(CloseReason::AuthenticationFailed { response }),
        Some(response) if connection.coordinator_search().has_expired() => {
            Err(CloseReason::CutOff { response })
        }
        Some(response) if let Some(stream) = &connection.response_stream => Ok(Some(stream.begin(response))),
        response => Ok(response),
    }
}

/// Starts recording a request on the timeline (a test cluster's event history), if there is one. Forwarded
/// requests are not recorded. A request from the process that runs the node is recorded only if it succeeds
/// and its API is not one for lookups or setup.
fn begin_trace<'a>(
    broker: &'a BrokerParts,
    connection: &Connection,
    header: &RequestHeader,
    at_us: u64,
) -> Option<InFlightRequest<'a>> {
    let config = &broker.node.config;
    let timeline = config.timeline.as_ref().filter(|_| !connection.is_forwarded)?;
    if !connection.is_client() && is_lookup_or_setup_api(header.api) {
        return None;
    }
    let mut in_flight =
        InFlightRequest::begin(timeline, &*broker.runtime, at_us, (config.node, connection.id), header);
    if !connection.is_client() {
        in_flight.discard_on_failure();
    }
    if connection.auth.principal() != ANONYMOUS {
        in_flight.trace().add_text_field("user", connection.auth.principal());
    }
    Some(in_flight)
}

/// Whether the process that runs the node sends this request only to inspect the cluster or to prepare a
/// write.
fn is_lookup_or_setup_api(api: ApiKey) -> bool {
    is_read(api)
        || matches!(
            api,
            ApiKey::ApiVersions | ApiKey::FindCoordinator | ApiKey::InitProducerId | ApiKey::Metadata
        )
}

fn api_of(frame: &Bytes) -> Option<ApiKey> {
    frame.first_chunk().and_then(|key| ApiKey::from_i16(i16::from_be_bytes(*key)))
}

/// Returns how the I/O layer must order a request within its connection. A frame without a readable API key
/// is [`RequestClass::Ordered`].
pub(crate) fn request_class(frame: &Bytes) -> RequestClass {
    match api_of(frame) {
        Some(ApiKey::Produce) => RequestClass::Produce,
        // EndTxn is not among these, because its markers must follow the records of the earlier requests.
        Some(
            ApiKey::OffsetCommit
            | ApiKey::TxnOffsetCommit
            | ApiKey::AddPartitionsToTxn
            | ApiKey::AddOffsetsToTxn,
        ) => RequestClass::Commit,
        Some(api) if is_read(api) => RequestClass::Read,
        _ => RequestClass::Ordered,
    }
}

/// Handles a request whose header cannot be read. Only ApiVersions can report an unsupported version in a
/// layout that every client can parse; in all other cases the connection is closed.
fn respond_to_bad_header(counters: &BrokerCounters, release: Release, error: &HeaderError) -> DispatchResult {
    match *error {
        HeaderError::UnsupportedVersion { api: ApiKey::ApiVersions, correlation_id, .. } => {
            reject_api_versions_request(release, correlation_id)
        }
        HeaderError::UnsupportedVersion { api, version, .. } => {
            Err(CloseReason::Unsupported { api_key: api as i16, version })
        }
        HeaderError::UnknownApi { key, version, .. } => {
            Err(CloseReason::Unsupported { api_key: key, version })
        }
        HeaderError::Malformed(error) => Err(report_malformed(counters, &error)),
    }
}

/// Builds the response that makes a client retry ApiVersions with a lower version.
fn reject_api_versions_request(release: Release, correlation_id: i32) -> DispatchResult {
    encode_unsupported_version_response(correlation_id, apis_for_unsupported_version(release))
        .map(Some)
        .map_err(|_| UNENCODABLE)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_advertised_api_has_exactly_one_handler() {
        let handled: BTreeSet<i16> = APIS.iter().map(|api| api.key as i16).collect();
        assert_eq!(handled, ApiKey::ALL.iter().map(|key| *key as i16).collect());
        assert_eq!(handled.len(), APIS.len());
    }
}
