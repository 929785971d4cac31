//! Fuzzes a complete single-node broker in memory with request frames.
//!
//! Within a bounded simulated time, every request must get a response in the format of its version, or its
//! connection must be closed. No replica may stop, and the node must still serve requests afterwards.

pub(super) mod node;

use bytes::Bytes;
use chronik_broker::CloseReason;
use chronik_wire::api::{ApiKey, Request};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::codec::Reader;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::for_each_api;
use chronik_wire::header::{RequestHeader, decode_request, decode_response, request_frame};
use chronik_wire::messages::create_topics::CreatableTopic;
use chronik_wire::messages::fetch::{FetchPartition, FetchTopic};
use chronik_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_wire::messages::metadata::MetadataRequestTopic;
use chronik_wire::messages::produce::{PartitionProduceData, TopicProduceData};
use chronik_wire::messages::*;

use self::node::Node;
use crate::FuzzOutcome;
use crate::input::Input;
use crate::messages;

/// The topic that exists before the first request.
const TOPIC: &str = "t";
/// The maximum number of requests per input.
const REQUESTS_MAX: usize = 16;
/// The maximum number of partitions that one request may create. Each partition is a Raft group, and an input
/// must finish within about a second.
const PARTITIONS_MAX: i32 = 32;

/// Sends the input's frames to a new node. Each frame is preceded by a 16-bit length. If the top bit of the
/// length is set, the bytes are not a frame but the input for `generate_frame`.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let mut input = Input::new(data);
    let mut node = Node::start();
    node.create_topic(TOPIC);
    let mut accepted = false;
    for _ in 0..REQUESTS_MAX {
        if input.is_empty() {
            break;
        }
        let length = input.u16();
        let bytes = input.take(usize::from(length & 0x7fff));
        let frame = if length & 0x8000 == 0 { Some(bytes.to_vec()) } else { generate_frame(bytes) };
        if let Some(frame) = frame.filter(|frame| is_within_partition_limit(frame)) {
            accepted |= send_and_check(&mut node, Bytes::from(frame));
        }
    }
    assert_still_serving(&mut node);
    FuzzOutcome::accepted_if(accepted)
}

/// Generates a well-formed request frame. The first two bytes select the message type and version, and the
/// rest fills its fields. Returns `None` if the selected type is a response.
fn generate_frame(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut input = Input::new(bytes);
    let (body, version) = messages::MessageType::choose(&mut input);
    let sample = (body.sample)(input.rest().to_vec(), version);
    let mut frame = None;
    macro_rules! of_api {
        ($request:ident, $response:ident) => {
            if body.name == $request::NAME {
                let mut header = Vec::new();
                header.extend(($request::KEY as i16).to_be_bytes());
                header.extend(version.to_be_bytes());
                header.extend([0, 0, 0, 7, 0xff, 0xff]);
                if $request::KEY.request_header_version(version) >= 2 {
                    header.push(0);
                }
                frame = Some([&header[..], &sample].concat());
            }
        };
    }
    use chronik_wire::codec::Message;
    for_each_api!(of_api);
    frame
}

/// Whether a frame stays within `PARTITIONS_MAX`. Only CreateTopics requests are checked.
fn is_within_partition_limit(frame: &[u8]) -> bool {
    let mut reader = Reader::new(Bytes::copy_from_slice(frame));
    let Ok(header) = RequestHeader::read(&mut reader) else { return true };
    if header.api != ApiKey::CreateTopics {
        return true;
    }
    let Ok(request) = decode_request::<CreateTopicsRequest>(reader, header.version) else { return true };
    request.topics.iter().map(|topic| topic.num_partitions.max(0)).fold(0, i32::saturating_add)
        <= PARTITIONS_MAX
}

/// Sends one frame and checks the response. Returns false if the broker closed the connection.
fn send_and_check(node: &mut Node, frame: Bytes) -> bool {
    let header = RequestHeader::read(&mut Reader::new(frame.clone()));
    match node.send_frame(frame) {
        Ok(Some(chunks)) => {
            let response = Bytes::from(chunks.concat());
            match header {
                Ok(header) => assert_response_decodes(&header, response),
                // Only ApiVersions with an unsupported version gets a response despite a header error.
                Err(_) => {
                    let response = decode_response::<ApiVersionsRequest>(response, 0);
                    assert_eq!(response.map(|(_, body)| body.error_code), Ok(ErrorCode::UNSUPPORTED_VERSION));
                }
            }
            true
        }
        Ok(None) => {
            assert_eq!(header.map(|header| header.api), Ok(ApiKey::Produce), "only acks=0 has no response");
            true
        }
        Err(CloseReason::CannotRespond(reason)) => {
            assert!(!reason.contains("encoded"), "a response could not be encoded");
            false
        }
        Err(_) => false,
    }
}

/// Asserts that the response decodes in the request's version and has its correlation id.
fn assert_response_decodes(header: &RequestHeader, response: Bytes) {
    macro_rules! of_api {
        ($request:ident, $response:ident) => {
            if header.api == $request::KEY {
                let response = decode_response::<$request>(response, header.version);
                let (correlation_id, _) = response.unwrap_or_else(|error| panic!("{}: {error}", header.api));
                assert_eq!(correlation_id, header.correlation_id);
                return;
            }
        };
    }
    for_each_api!(of_api);
    panic!("{} is in the API table but has no message type", header.api)
}

/// Asserts that a new topic can be produced to and fetched from, and that no replica has stopped.
fn assert_still_serving(node: &mut Node) {
    node.create_topic("afterwards");
    let produced = node.call(9, &produce_request("afterwards"));
    let partition = &produced.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, ErrorCode::NONE, "{partition:?}");
    let fetched = node.call(12, &fetch_request("afterwards", 0));
    let data = &fetched.responses[0].partitions[0];
    assert_eq!((data.error_code, data.high_watermark), (ErrorCode::NONE, 1), "{data:?}");
    assert!(!data.records.is_empty());
    node.assert_no_replica_stopped();
}

fn produce_request(topic: &str) -> ProduceRequest {
    let batch = BatchBuilder::new().record(1_000, None, Some(b"value")).build();
    let records = Some(batch.expect("a small batch can be written"));
    ProduceRequest {
        acks: -1,
        timeout_ms: 1_000,
        topic_data: vec![TopicProduceData {
            name: topic.to_owned(),
            partition_data: vec![PartitionProduceData { index: 0, records }],
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    }
}

fn fetch_request(topic: &str, fetch_offset: i64) -> FetchRequest {
    let partition =
        FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..FetchPartition::default() };
    FetchRequest {
        max_wait_ms: 100,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics: vec![FetchTopic {
            topic: topic.to_owned(),
            partitions: vec![partition],
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    }
}

/// Returns typical client requests, individually and as one sequence, and a generator input for every message
/// type.
pub fn seeds() -> Vec<Vec<u8>> {
    let list = ListOffsetsRequest {
        topics: vec![ListOffsetsTopic {
            name: TOPIC.to_owned(),
            partitions: vec![ListOffsetsPartition { timestamp: -1, ..ListOffsetsPartition::default() }],
        }],
        ..ListOffsetsRequest::default()
    };
    let topic = MetadataRequestTopic { name: Some(TOPIC.to_owned()), ..MetadataRequestTopic::default() };
    let metadata = MetadataRequest { topics: Some(vec![topic]), ..MetadataRequest::default() };
    let created = CreatableTopic {
        name: "new".to_owned(),
        num_partitions: 2,
        replication_factor: 1,
        ..CreatableTopic::default()
    };
    let create =
        CreateTopicsRequest { topics: vec![created], timeout_ms: 1_000, ..CreateTopicsRequest::default() };
    let delete = DeleteTopicsRequest {
        topic_names: vec![TOPIC.to_owned()],
        timeout_ms: 1_000,
        ..DeleteTopicsRequest::default()
    };
    let all = [
        encode_with_length(4, &ApiVersionsRequest::from_software("test")),
        encode_with_length(9, &metadata),
        encode_with_length(9, &produce_request(TOPIC)),
        encode_with_length(12, &fetch_request(TOPIC, 0)),
        encode_with_length(12, &fetch_request(TOPIC, 1)),
        encode_with_length(7, &list),
        encode_with_length(
            4,
            &InitProducerIdRequest { transaction_timeout_ms: 1_000, ..InitProducerIdRequest::default() },
        ),
        encode_with_length(5, &create),
        encode_with_length(2, &DescribeClusterRequest::default()),
        encode_with_length(5, &delete),
    ];
    let generated = (0..messages::all().len()).map(|index| {
        let fill = (0..60_u8).map(|byte| byte.wrapping_mul(29));
        [0x80, 62].into_iter().chain(messages::MessageType::selector_bytes(index, 99)).chain(fill).collect()
    });
    all.iter().cloned().chain([all.concat()]).chain(generated).collect()
}

fn encode_with_length<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let frame = request_frame(version, 7, Some("fuzz"), request).expect("a small request encodes").concat();
    [&((frame.len() - 4) as u16).to_be_bytes()[..], &frame[4..]].concat()
}
