//! The null broker responds to requests and stores nothing. Its throughput is an upper bound for any broker
//! that uses one thread and kernel sockets.
//!
//! Produced batches are discarded from one reused buffer and never assembled, because allocating memory for
//! each frame would lower that bound. Every topic appears to exist, with this broker as its only replica.
//! Only non-flexible versions are supported.

use bytes::{Buf, Bytes, BytesMut};
use chronik_wire::api::ApiKey;
use chronik_wire::batch::{into_mutable, stamp_offset_and_epoch};
use chronik_wire::codec::{Message, Reader, Records};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::header::{RequestHeader, decode_request, response_frame};
use chronik_wire::messages::api_versions::ApiVersion;
use chronik_wire::messages::create_topics::CreatableTopicResult;
use chronik_wire::messages::fetch::{FetchableTopicResponse, PartitionData};
use chronik_wire::messages::metadata::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use chronik_wire::messages::produce::{PartitionProduceResponse, TopicProduceResponse};
use chronik_wire::messages::*;
use chronik_wire::types::{LeaderEpoch, Offset};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{announce_ready, serve_commands};
use crate::error::BenchError;
use crate::requests;

const READ_BYTES: usize = 1 << 20;
/// How many bytes at the start of a request are buffered before it is parsed. They suffice for the header
/// and, in a Produce request, for the topic and partition.
const HEAD_BYTES: usize = 1 << 10;
const NODE: i32 = 1;
const PARTITIONS: i32 = 64;

const VERSIONS: &[(ApiKey, i16, i16)] = &[
    (ApiKey::Produce, 3, 8),
    (ApiKey::Fetch, 4, 11),
    (ApiKey::Metadata, 0, 8),
    (ApiKey::ApiVersions, 0, 2),
    (ApiKey::CreateTopics, 2, 4),
    (ApiKey::DeleteTopics, 1, 3),
];

/// Serves until standard input closes.
pub(super) fn run() -> Result<(), BenchError> {
    let (address_sender, address_receiver) = std::sync::mpsc::channel();
    // The broker runs on its own thread, because the main thread blocks on standard input.
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            let address = listener.local_addr()?;
            let _ = address_sender.send(address);
            let batch = requests::build_large_batch().unwrap_or_default();
            loop {
                let (stream, _) = listener.accept().await?;
                tokio::spawn(serve_connection(stream, address.port(), batch.clone()));
            }
            #[allow(unreachable_code)]
            Ok::<(), std::io::Error>(())
        })
    });
    let address = address_receiver
        .recv()
        .map_err(|_| BenchError::Unexpected("the null broker could not bind a port".into()))?;
    announce_ready(&format!("address={address}"));
    serve_commands(|_| String::new());
    Ok(())
}

async fn serve_connection(mut stream: TcpStream, port: u16, batch: Bytes) -> Result<(), BenchError> {
    stream.set_nodelay(true).map_err(BenchError::io("setting TCP_NODELAY"))?;
    let mut input = BytesMut::with_capacity(READ_BYTES);
    let mut discard = 0;
    loop {
        let discarded = discard.min(input.len());
        input.advance(discarded);
        discard -= discarded;
        if discard == 0
            && let Some((response, unread_bytes)) = handle_next_request(&mut input, port, &batch)?
        {
            discard = unread_bytes;
            for chunk in response {
                stream.write_all(&chunk).await.map_err(BenchError::io("sending a response"))?;
            }
            continue;
        }
        // `reserve` can reuse the consumed front of the buffer, because no reference to the bytes read is
        // kept.
        input.reserve(READ_BYTES);
        if stream.read_buf(&mut input).await.map_err(BenchError::io("reading"))? == 0 {
            return Ok(());
        }
    }
}

/// Handles the next request in `input`. Returns the response and the number of request bytes that have not
/// arrived yet and must be discarded, or `None` if more input is needed.
fn handle_next_request(
    input: &mut BytesMut,
    port: u16,
    batch: &Bytes,
) -> Result<Option<(Vec<Bytes>, usize)>, BenchError> {
    let Some(length) = input.first_chunk::<4>() else { return Ok(None) };
    let length = u32::from_be_bytes(*length) as usize;
    if input.len() < 4 + length.min(HEAD_BYTES) {
        return Ok(None);
    }
    let head = Bytes::copy_from_slice(input.get(4..4 + length.min(HEAD_BYTES)).unwrap_or_default());
    let mut reader = Reader::new(head.clone());
    let header = RequestHeader::read(&mut reader)
        .map_err(|error| BenchError::Unexpected(format!("null broker: {error}")))?;
    if header.api == ApiKey::Produce {
        let response = handle_produce(&header, &mut reader)?;
        input.advance(4);
        let buffered = length.min(input.len());
        input.advance(buffered);
        return Ok(Some((response, length - buffered)));
    }
    if input.len() < 4 + length {
        return Ok(None);
    }
    input.advance(4);
    let frame = input.split_to(length).freeze();
    let mut reader = Reader::new(frame);
    let header = RequestHeader::read(&mut reader)
        .map_err(|error| BenchError::Unexpected(format!("null broker: {error}")))?;
    Ok(Some((handle_request(&header, reader, port, batch)?, 0)))
}

/// Builds a Produce response. It reads the topic and partition field by field, because the full decoder would
/// need the records, which may not have arrived.
fn handle_produce(header: &RequestHeader, reader: &mut Reader) -> Result<Vec<Bytes>, BenchError> {
    let _transactional_id = read_string(reader)?;
    let _acks = reader.read_i16()?;
    let _timeout_ms = reader.read_i32()?;
    let _topics = reader.read_i32()?;
    let name = read_string(reader)?;
    let _partitions = reader.read_i32()?;
    let index = reader.read_i32()?;
    let partition_responses = vec![PartitionProduceResponse { index, ..PartitionProduceResponse::default() }];
    let responses =
        vec![TopicProduceResponse { name, partition_responses, ..TopicProduceResponse::default() }];
    encode_response(header, &ProduceResponse { responses, ..ProduceResponse::default() })
}

fn read_string(reader: &mut Reader) -> Result<String, BenchError> {
    let length = usize::try_from(reader.read_i16()?).unwrap_or(0);
    let bytes = reader.take(length)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

fn encode_response<M: Message>(header: &RequestHeader, body: &M) -> Result<Vec<Bytes>, BenchError> {
    Ok(response_frame(header.api, header.version, header.correlation_id, body)?)
}

fn handle_request(
    header: &RequestHeader,
    reader: Reader,
    port: u16,
    batch: &Bytes,
) -> Result<Vec<Bytes>, BenchError> {
    let version = header.version;
    match header.api {
        ApiKey::ApiVersions => {
            let api_keys = VERSIONS.iter().map(|(key, from, to)| ApiVersion {
                api_key: *key as i16,
                min_version: *from,
                max_version: *to,
            });
            encode_response(
                header,
                &ApiVersionsResponse { api_keys: api_keys.collect(), ..Default::default() },
            )
        }
        ApiKey::Metadata => {
            encode_response(header, &metadata_response(&decode_request(reader, version)?, port))
        }
        ApiKey::CreateTopics => {
            let request: CreateTopicsRequest = decode_request(reader, version)?;
            let topics = request
                .topics
                .into_iter()
                .map(|topic| CreatableTopicResult { name: topic.name, ..CreatableTopicResult::default() });
            encode_response(header, &CreateTopicsResponse { topics: topics.collect(), ..Default::default() })
        }
        ApiKey::DeleteTopics => {
            let request: DeleteTopicsRequest = decode_request(reader, version)?;
            let responses = request.topic_names.into_iter().map(|name| delete_topics::DeletableTopicResult {
                name: Some(name),
                ..delete_topics::DeletableTopicResult::default()
            });
            encode_response(
                header,
                &DeleteTopicsResponse { responses: responses.collect(), ..Default::default() },
            )
        }
        ApiKey::Fetch => encode_response(header, &fetch_response(decode_request(reader, version)?, batch)),
        other => Err(BenchError::Unexpected(format!("null broker: {other} is not supported"))),
    }
}

fn metadata_response(request: &MetadataRequest, port: u16) -> MetadataResponse {
    let partitions: Vec<_> = (0..PARTITIONS)
        .map(|partition_index| MetadataResponsePartition {
            partition_index,
            leader_id: NODE,
            replica_nodes: vec![NODE],
            isr_nodes: vec![NODE],
            ..MetadataResponsePartition::default()
        })
        .collect();
    let topics = request.topics.iter().flatten().map(|topic| MetadataResponseTopic {
        name: topic.name.clone(),
        partitions: partitions.clone(),
        ..MetadataResponseTopic::default()
    });
    let broker = MetadataResponseBroker {
        node_id: NODE,
        host: "127.0.0.1".into(),
        port: port.into(),
        ..MetadataResponseBroker::default()
    };
    MetadataResponse {
        brokers: vec![broker],
        controller_id: NODE,
        topics: topics.collect(),
        ..MetadataResponse::default()
    }
}

/// Returns one large batch for each requested partition, starting at the requested offset.
fn fetch_response(request: FetchRequest, batch: &Bytes) -> FetchResponse {
    let responses = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let mut stamped = into_mutable(batch.clone());
            stamp_offset_and_epoch(&mut stamped, Offset(partition.fetch_offset), LeaderEpoch(1));
            PartitionData {
                partition_index: partition.partition,
                error_code: ErrorCode::NONE,
                high_watermark: i64::MAX,
                last_stable_offset: i64::MAX,
                records: Records::from(stamped.freeze()),
                ..PartitionData::default()
            }
        });
        FetchableTopicResponse {
            topic: topic.topic,
            partitions: partitions.collect(),
            ..FetchableTopicResponse::default()
        }
    });
    FetchResponse { responses: responses.collect(), ..FetchResponse::default() }
}
