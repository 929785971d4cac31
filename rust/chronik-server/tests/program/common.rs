//! Test helpers: a cluster of server processes on free ports, and a minimal Kafka client. Every wait polls a
//! condition and has a timeout.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use chronik_node::kafka_client::{ClientError, ClientOptions, KafkaClient};
use chronik_wire::api::Request;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::frame::FrameLimits;
use chronik_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use chronik_wire::messages::create_topics::CreatableTopic;
use chronik_wire::messages::fetch::{FetchPartition, FetchTopic};
use chronik_wire::messages::metadata::MetadataRequestTopic;
use chronik_wire::messages::produce::{PartitionProduceData, TopicProduceData};
use chronik_wire::messages::{CreateTopicsRequest, FetchRequest, MetadataRequest, ProduceRequest};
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

/// A cluster of server processes.
pub(crate) struct Cluster {
    directory: tempfile::TempDir,
    ports: BTreeMap<i32, (FreePort, FreePort)>,
    processes: BTreeMap<i32, Child>,
}

impl Cluster {
    /// Writes a configuration file for each node and starts all nodes.
    pub(crate) fn start(nodes: i32) -> Cluster {
        let mut cluster = Cluster::with_config_files(nodes);
        (1..=nodes).for_each(|id| cluster.start_node(id));
        cluster
    }

    /// Writes a configuration file for each node, with top-level keys, but starts no node.
    pub(crate) fn with_config_files(nodes: i32) -> Cluster {
        let directory = tempfile::tempdir().expect("a directory");
        let ports = (1..=nodes).map(|id| (id, (FreePort::new(), FreePort::new()))).collect();
        let cluster = Cluster { directory, ports, processes: BTreeMap::new() };
        let peers: String = cluster
            .ports
            .iter()
            .map(|(id, (kafka, raft))| {
                let (kafka, raft) = (kafka.port, raft.port);
                format!("[[peers]]\nid = {id}\naddr = \"localhost:{kafka}\"\nraft_port = {raft}\n")
            })
            .collect();
        for id in 1..=nodes {
            let text = format!("node_id = {id}\nreplication_factor = 3\nmin_insync_replicas = 2\n{peers}");
            fs::write(cluster.path(&format!("node{id}.toml")), text).expect("a configuration file");
        }
        cluster
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Starts one node with the command `standalone` and the file in `CHRONIK_CLUSTER_CONFIG`.
    pub(crate) fn start_node(&mut self, id: i32) {
        self.start_node_with(id, &[]);
    }

    /// Configures and starts a node that joins the cluster through the Raft listener of `seed_node`.
    pub(crate) fn start_joining_node(&mut self, id: i32, seed_node: i32) {
        let (kafka, raft) = self.ports.entry(id).or_insert_with(|| (FreePort::new(), FreePort::new()));
        let (kafka, raft) = (kafka.port, raft.port);
        let text = format!(
            "node_id = {id}\njoin = [\"localhost:{}\"]\n[bind]\nkafka = \"localhost:{kafka}\"\nraft = \"localhost:{raft}\"\n",
            self.ports[&seed_node].1.port
        );
        fs::write(self.path(&format!("node{id}.toml")), text).expect("a configuration file");
        self.start_node(id);
    }

    /// Returns the address of a node's Raft listener.
    pub(crate) fn raft_address(&self, id: i32) -> String {
        format!("localhost:{}", self.ports[&id].1.port)
    }

    /// Waits until a node's process exits on its own.
    pub(crate) fn wait_for_exit(&mut self, id: i32) -> ExitStatus {
        let mut process = self.processes.remove(&id).expect("the node runs");
        wait_for("the node ends", || process.try_wait().expect("the node can be waited for"))
    }

    pub(crate) fn start_node_with(&mut self, id: i32, args: &[&str]) {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path(&format!("node{id}.log")))
            .expect("a log");
        let process = server_command()
            .arg("standalone")
            .args(args)
            .env("CHRONIK_CLUSTER_CONFIG", self.path(&format!("node{id}.toml")))
            .env("CHRONIK_DATA_DIR", self.path(&format!("data{id}")))
            .env("CHRONIK_SHARDS", "2")
            .env("RUST_LOG", "info,chronik_server::fetch_handler=debug,chronik_raft::read_index=debug")
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn();
        self.processes.insert(id, process.expect("the server starts"));
    }

    pub(crate) fn kafka_address(&self, id: i32) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.ports[&id].0.port))
    }

    /// Waits until the Metadata response of every running node lists `nodes` brokers.
    pub(crate) fn wait_for_brokers(&self, nodes: usize) {
        for id in self.processes.keys() {
            wait_for(&format!("node {id} shows {nodes} nodes\n{}", self.read_log(*id)), || {
                let mut client = Client::try_connect(self.kafka_address(*id))?;
                let response = client
                    .try_call(8, &MetadataRequest { topics: Some(Vec::new()), ..Default::default() })?;
                (response.brokers.len() == nodes).then_some(())
            });
        }
    }

    /// Kills a node with SIGKILL, so that it neither flushes its logs nor notifies its peers.
    pub(crate) fn kill(&mut self, id: i32) {
        let mut process = self.processes.remove(&id).expect("the node runs");
        process.kill().expect("the node can be killed");
        process.wait().expect("the node ends");
    }

    /// Stops a node with SIGTERM and returns its exit status.
    pub(crate) fn terminate(&mut self, id: i32) -> ExitStatus {
        let mut process = self.processes.remove(&id).expect("the node runs");
        send_signal(&process, "TERM");
        wait_for("the node stops", || process.try_wait().expect("the node can be waited for"))
    }

    pub(crate) fn read_log(&self, id: i32) -> String {
        fs::read_to_string(self.path(&format!("node{id}.log"))).unwrap_or_default()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _ = process.kill();
            let _ = process.wait();
        }
        if std::thread::panicking() {
            for id in self.ports.keys() {
                eprintln!("---- log of node {id}\n{}", self.read_log(*id));
            }
        }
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
    pub(crate) fn try_connect(address: SocketAddr) -> Option<Client> {
        let options =
            ClientOptions { client_id: "test", timeout: TIMEOUT, frame_limits: FrameLimits::DEFAULT };
        KafkaClient::connect(address, options).ok().map(Client)
    }

    pub(crate) fn connect(address: SocketAddr) -> Client {
        wait_for(&format!("connecting to {address}"), || Client::try_connect(address))
    }

    /// Sends a request and returns the response, or `None` if the connection broke.
    pub(crate) fn try_call<R: Request>(&mut self, version: i16, body: &R) -> Option<R::Response> {
        match self.0.call(version, body) {
            Ok(response) => Some(response),
            Err(ClientError::Send(_) | ClientError::Receive(_) | ClientError::Closed) => None,
            Err(error) => panic!("{}: {error}", R::NAME),
        }
    }

    pub(crate) fn call<R: Request>(&mut self, version: i16, body: &R) -> R::Response {
        self.try_call(version, body).unwrap_or_else(|| panic!("no response to {}", R::NAME))
    }

    pub(crate) fn create_topic(&mut self, name: &str, replication_factor: i16) {
        let topic =
            CreatableTopic { name: name.into(), num_partitions: 1, replication_factor, ..Default::default() };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
        assert_eq!(self.call(4, &request).topics[0].error_code, ErrorCode::NONE);
    }

    /// Returns the broker IDs in this node's Metadata response.
    pub(crate) fn brokers(&mut self) -> Option<Vec<i32>> {
        let response =
            self.try_call(8, &MetadataRequest { topics: Some(Vec::new()), ..Default::default() })?;
        Some(response.brokers.iter().map(|broker| broker.node_id).collect())
    }

    /// Returns the controller according to this node.
    pub(crate) fn controller(&mut self) -> Option<i32> {
        let response =
            self.try_call(8, &MetadataRequest { topics: Some(Vec::new()), ..Default::default() })?;
        (response.controller_id >= 0).then_some(response.controller_id)
    }

    /// Returns the leader of partition 0 according to this node.
    pub(crate) fn leader(&mut self, topic: &str) -> Option<i32> {
        let topic = MetadataRequestTopic { name: Some(topic.into()), ..Default::default() };
        let response =
            self.try_call(8, &MetadataRequest { topics: Some(vec![topic]), ..Default::default() })?;
        let leader = response.topics.first()?.partitions.first()?.leader_id;
        (leader >= 0).then_some(leader)
    }

    /// Returns the replicas of partition 0 according to this node, including those that a reassignment is
    /// adding or removing.
    pub(crate) fn replicas(&mut self, topic: &str) -> Vec<i32> {
        let topic = MetadataRequestTopic { name: Some(topic.into()), ..Default::default() };
        let response = self.call(8, &MetadataRequest { topics: Some(vec![topic]), ..Default::default() });
        response.topics[0].partitions[0].replica_nodes.clone()
    }

    /// Starts a reassignment of partition 0 to the given nodes.
    pub(crate) fn reassign(&mut self, topic: &str, replicas: &[i32]) {
        let partition = ReassignablePartition { replicas: Some(replicas.to_vec()), ..Default::default() };
        let topic = ReassignableTopic { name: topic.into(), partitions: vec![partition] };
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: 30_000,
            topics: vec![topic],
            ..Default::default()
        };
        let response = self.call(0, &request);
        let result = &response.responses[0].partitions[0];
        assert_eq!(result.error_code, ErrorCode::NONE, "{:?}", result.error_message);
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
