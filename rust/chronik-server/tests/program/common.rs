//! Test helpers: server processes on free ports, and a minimal Kafka client. Every wait polls a
//! condition and has a timeout.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_node::kafka_client::{ClientError, ClientOptions, KafkaClient};
use chronik_wire::api::Request;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::frame::FrameLimits;
use chronik_wire::messages::create_topics::CreatableTopic;
use chronik_wire::messages::fetch::{FetchPartition, FetchTopic};
use chronik_wire::messages::produce::{PartitionProduceData, TopicProduceData};
use chronik_wire::messages::{CreateTopicsRequest, FetchRequest, ProduceRequest};
use socket2::{Domain, Socket, Type};

/// The timeout of every wait in these tests.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Calls `poll` until it returns a value. Panics after [`TIMEOUT`].
pub(crate) fn wait_for<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(Instant::now() < deadline, "{what}: timed out after {TIMEOUT:?}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// A port that is reserved until the test ends. Its socket is bound but not listening, so a server can still
/// bind the port, but the OS does not assign it to another process. Only Linux allows that second bind, so
/// other systems release the port immediately.
pub(crate) struct FreePort {
    port: u16,
    _socket: Option<Socket>,
}

impl FreePort {
    pub(crate) fn new() -> FreePort {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
        socket.set_reuse_address(true).expect("a shared port");
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).expect("a free port");
        let address = socket.local_addr().expect("its address").as_socket().expect("an internet address");
        FreePort { port: address.port(), _socket: cfg!(target_os = "linux").then_some(socket) }
    }

    pub(crate) fn number(&self) -> u16 {
        self.port
    }
}

/// Returns a command that runs the server without the `CHRONIK_*` and `RUST_LOG` variables of the test
/// environment.
pub(crate) fn server_command() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chronik-server"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CHRONIK_") || name == "RUST_LOG") {
        command.env_remove(name);
    }
    command
}

/// Runs a server that is expected to exit on its own, and kills it after [`TIMEOUT`]. Returns its exit code
/// and standard error.
pub(crate) fn run_until_exit(command: &mut Command) -> (Option<i32>, String) {
    let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut process = process.expect("the server starts");
    let deadline = Instant::now() + TIMEOUT;
    while process.try_wait().expect("the server can be waited for").is_none() {
        if Instant::now() >= deadline {
            process.kill().expect("the server can be killed");
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    let output = process.wait_with_output().expect("the server can be read");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Sends a signal by name. Running `kill` avoids a direct system call in the tests.
pub(crate) fn send_signal(process: &Child, name: &str) {
    let status = Command::new("kill").args([format!("-{name}"), process.id().to_string()]).status();
    assert!(status.expect("kill runs").success());
}

/// Returns the log lines at level WARN or ERROR.
pub(crate) fn warnings_and_errors(log: &str) -> Vec<&str> {
    log.lines().filter(|line| line.contains(" ERROR ") || line.contains(" WARN ")).collect()
}

/// A minimal Kafka client that is connected to one node.
pub(crate) struct Client(KafkaClient);

impl Client {
    fn try_connect(address: SocketAddr) -> Option<Client> {
        let options =
            ClientOptions { client_id: "test", timeout: TIMEOUT, frame_limits: FrameLimits::DEFAULT };
        KafkaClient::connect(address, options).ok().map(Client)
    }

    pub(crate) fn connect(address: SocketAddr) -> Client {
        wait_for(&format!("connecting to {address}"), || Client::try_connect(address))
    }

    /// Sends a request and returns the response, or `None` if the connection broke.
    fn try_call<R: Request>(&mut self, version: i16, body: &R) -> Option<R::Response> {
        match self.0.call(version, body) {
            Ok(response) => Some(response),
            Err(ClientError::Send(_) | ClientError::Receive(_) | ClientError::Closed) => None,
            Err(error) => panic!("{}: {error}", R::NAME),
        }
    }

    fn call<R: Request>(&mut self, version: i16, body: &R) -> R::Response {
        self.try_call(version, body).unwrap_or_else(|| panic!("no response to {}", R::NAME))
    }

    pub(crate) fn create_topic(&mut self, name: &str, replication_factor: i16) {
        let topic =
            CreatableTopic { name: name.into(), num_partitions: 1, replication_factor, ..Default::default() };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
        assert_eq!(self.call(4, &request).topics[0].error_code, ErrorCode::NONE);
    }

    /// Produces one record with `acks=all`, and returns its offset if it was acknowledged.
    pub(crate) fn produce(&mut self, topic: &str, value: &str) -> Result<i64, ErrorCode> {
        let batch = BatchBuilder::new().record(0, None, Some(value.as_bytes())).build().expect("a batch");
        let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch) }];
        let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
        let request = ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data, ..Default::default() };
        let response = self.try_call(8, &request).ok_or(ErrorCode::NETWORK_EXCEPTION)?;
        let result = &response.responses[0].partition_responses[0];
        if result.error_code.is_none() { Ok(result.base_offset) } else { Err(result.error_code) }
    }

    /// Fetches all values of partition 0 from this node, starting at offset 0. Returns the error code of the
    /// first fetch that fails.
    pub(crate) fn read_all(&mut self, topic: &str) -> Result<Vec<String>, ErrorCode> {
        let mut values = Vec::new();
        loop {
            let partition = FetchPartition {
                fetch_offset: values.len() as i64,
                partition_max_bytes: 1 << 20,
                ..Default::default()
            };
            let topics =
                vec![FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() }];
            let request = FetchRequest { max_bytes: 1 << 20, topics, ..Default::default() };
            let response = self.try_call(11, &request).ok_or(ErrorCode::NETWORK_EXCEPTION)?;
            let partition = &response.responses[0].partitions[0];
            if partition.error_code.is_error() {
                return Err(partition.error_code);
            }
            let before = values.len();
            values.extend(decode_values(partition.records.to_bytes()));
            if values.len() == before {
                assert_eq!(
                    partition.high_watermark, before as i64,
                    "empty fetch response below the high watermark"
                );
                return Ok(values);
            }
        }
    }
}

fn decode_values(records: Bytes) -> Vec<String> {
    let mut values = Vec::new();
    for batch in chronik_wire::batch::split_batches(records) {
        let batch = batch.expect("a complete batch");
        for record in batch.records().expect("readable records") {
            let record = record.expect("a readable record");
            values.push(String::from_utf8_lossy(&record.value.unwrap_or_default()).into_owned());
        }
    }
    values
}

/// Whether the directory is empty or does not exist.
pub(crate) fn is_empty_or_missing(path: &Path) -> bool {
    fs::read_dir(path).map_or(true, |mut entries| entries.next().is_none())
}
