//! Tests of server processes that join a running cluster or are removed from it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use crate::common::{
    Client, Cluster, FreePort, run_until_exit, send_signal, server_command, wait_for, warnings_and_errors,
};

const TOPIC: &str = "moving";

/// Produces a new value to the current leader, retries until it is acknowledged, and appends it to `written`.
fn produce_next_value(cluster: &Cluster, bootstrap_node: i32, written: &mut Vec<String>) {
    let value = format!("record {}", written.len());
    wait_for(&format!("an acknowledgement of {value:?}"), || {
        let leader = Client::try_connect(cluster.kafka_address(bootstrap_node))?.leader(TOPIC)?;
        Client::try_connect(cluster.kafka_address(leader))?.produce(TOPIC, &value).ok()
    });
    written.push(value);
}

/// Reassigns the topic to the given nodes and waits until the reassignment completes.
fn reassign_and_wait(cluster: &Cluster, bootstrap_node: i32, replicas: &[i32]) {
    Client::connect(cluster.kafka_address(bootstrap_node)).reassign(TOPIC, replicas);
    wait_for("the reassignment to complete", || {
        (Client::try_connect(cluster.kafka_address(bootstrap_node))?.replicas(TOPIC) == replicas)
            .then_some(())
    });
}

/// Asserts that a node serves every acknowledged value in order. A value whose acknowledgement was lost may
/// appear twice.
fn assert_node_serves(cluster: &Cluster, id: i32, written: &[String]) {
    wait_for(&format!("a complete read at node {id}"), || {
        let mut read = Client::try_connect(cluster.kafka_address(id))?.read_all(TOPIC).ok()?;
        read.dedup();
        assert_eq!(read, written, "node {id}");
        Some(())
    });
}

/// Runs `chronik-server remove`. On failure, returns its exit code and standard error.
fn run_remove_command(node: i32, join_address: &str) -> Result<(), String> {
    let output = server_command()
        .args(["remove", "--node-id", &node.to_string(), "--join", join_address])
        .output()
        .expect("the program runs");
    match output.status.code() {
        Some(0) => Ok(()),
        code => Err(format!("{code:?}: {}", String::from_utf8_lossy(&output.stderr))),
    }
}

#[test]
fn new_node_joins_and_an_initial_member_is_removed() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    Client::connect(cluster.kafka_address(1)).create_topic(TOPIC, 3);
    let mut written = Vec::new();
    produce_next_value(&cluster, 1, &mut written);
    cluster.start_joining_node(4, 2);
    cluster.wait_for_brokers(4);
    produce_next_value(&cluster, 4, &mut written);
    // The new node becomes the preferred leader of the partition, and rejoins after it is killed.
    reassign_and_wait(&cluster, 1, &[4, 2, 3]);
    produce_next_value(&cluster, 4, &mut written);
    cluster.kill(4);
    produce_next_value(&cluster, 2, &mut written);
    cluster.start_node(4);
    cluster.wait_for_brokers(4);
    produce_next_value(&cluster, 4, &mut written);
    // Remove an initial member. The command can contact any node, including the one that is being removed.
    let own_address = cluster.raft_address(2);
    assert_eq!(run_remove_command(2, &own_address), Ok(()));
    let status = cluster.wait_for_exit(2);
    assert!(status.success(), "{status}\n{}", cluster.read_log(2));
    assert!(
        cluster.read_log(2).contains("this node has been removed from the cluster"),
        "{}",
        cluster.read_log(2)
    );
    cluster.wait_for_brokers(3);
    let mut replicas = Client::connect(cluster.kafka_address(1)).replicas(TOPIC);
    replicas.sort_unstable();
    assert_eq!(replicas, [1, 3, 4], "the replica of node 2 has moved");
    for id in [1, 3, 4] {
        produce_next_value(&cluster, id, &mut written);
        let log = cluster.read_log(id);
        assert!(log.contains("peer is no longer a member of the cluster"), "node {id}\n{log}");
        assert!(!log.contains(" ERROR "), "node {id}\n{log}");
    }
    // Kill all processes. After the restart, the remaining nodes find each other although their configuration
    // files are out of date.
    for id in [1, 3, 4] {
        cluster.kill(id);
    }
    for id in [1, 3, 4] {
        cluster.start_node(id);
    }
    cluster.wait_for_brokers(3);
    produce_next_value(&cluster, 1, &mut written);
    for id in [1, 3, 4] {
        assert_node_serves(&cluster, id, &written);
    }
    // The removed node is no longer registered, and a new node can reuse its ID.
    let error = run_remove_command(2, &cluster.raft_address(1)).expect_err("node 2 is already removed");
    assert!(error.contains("Broker ID 2 is not currently registered"), "{error}");
    // With its old data directory, it exits.
    cluster.start_node(2);
    assert_eq!(cluster.wait_for_exit(2).code(), Some(1));
    let log = cluster.read_log(2);
    assert!(log.contains("node 2 cannot join its cluster") && log.contains("empty data directory"), "{log}");
    fs::remove_dir_all(cluster.path("data2")).expect("a data directory");
    cluster.start_joining_node(2, 4);
    cluster.wait_for_brokers(4);
    reassign_and_wait(&cluster, 1, &[2, 3, 4]);
    produce_next_value(&cluster, 2, &mut written);
    assert_node_serves(&cluster, 2, &written);
}

#[test]
fn node_that_lost_its_disk_rejoins_and_becomes_a_voter() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    Client::connect(cluster.kafka_address(1)).create_topic(TOPIC, 3);
    let mut written = Vec::new();
    produce_next_value(&cluster, 1, &mut written);
    cluster.kill(3);
    produce_next_value(&cluster, 1, &mut written);
    fs::remove_dir_all(cluster.path("data3")).expect("a data directory");
    let join_address = cluster.raft_address(1);
    cluster.start_node_with(3, &["--join", &join_address]);
    cluster.wait_for_brokers(3);
    assert_node_serves(&cluster, 3, &written);
    // Wait until node 3 is a voter again. It can then form a majority with node 2 while node 1 is down.
    wait_for("node 3 to be promoted to voter", || {
        let log = cluster.read_log(3);
        let promoted = |line: &&str| line.contains("Promote(MemberId { node: NodeId(3)");
        // One promotion in the metadata group, and one in the topic's group.
        (log.lines().filter(promoted).count() == 2).then_some(())
    });
    cluster.kill(1);
    produce_next_value(&cluster, 2, &mut written);
    assert_node_serves(&cluster, 3, &written);
    assert!(!cluster.read_log(3).contains(" ERROR "), "{}", cluster.read_log(3));
}

#[test]
fn node_on_a_replaced_disk_logs_how_to_rejoin_at_every_start() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    cluster.kill(3);
    fs::remove_dir_all(cluster.path("data3")).expect("a data directory");
    for starts in 1..=2 {
        cluster.start_node(3);
        cluster.wait_for_brokers(3);
        wait_for("the remedy", || {
            let log = cluster.read_log(3);
            let remedies = warnings_and_errors(&log)
                .into_iter()
                .filter(|line| line.contains("(not a copy of it) or run `chronik-server repair`"));
            (remedies.count() == starts).then_some(())
        });
        cluster.kill(3);
    }
}

#[test]
fn single_node_restarted_with_peers_forms_a_three_node_cluster() {
    let mut cluster = Cluster::with_config_files(3);
    let mut single_node =
        ServerProcess::start(&cluster.path(""), "data1", &["--kafka-port".to_owned(), "0".to_owned()]);
    wait_for("the node is ready", || single_node.read_log().contains("node 1 is ready").then_some(()));
    send_signal(&single_node.child, "TERM");
    wait_for("the node stops", || single_node.child.try_wait().expect("it can be waited for"));
    (1..=3).for_each(|id| cluster.start_node(id));
    cluster.wait_for_brokers(3);
    for id in 1..=3 {
        assert_eq!(warnings_and_errors(&cluster.read_log(id)), Vec::<&str>::new(), "node {id}");
    }
    // The new nodes know the current voters, so they can elect a controller without node 1.
    let promoted = "change=Promote(MemberId { node: NodeId(";
    wait_for("three voters", || {
        (1..=3).all(|id| cluster.read_log(id).matches(promoted).count() == 2).then_some(())
    });
    cluster.kill(1);
    wait_for("a controller among the new nodes", || {
        Client::try_connect(cluster.kafka_address(2))?.controller().filter(|controller| *controller != 1)
    });
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn cluster_member_started_without_peers_fails_and_lists_the_other_nodes() {
    let mut cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    cluster.kill(1);
    let (code, errors) =
        run_until_exit(server_command().args(["--kafka-port", "0", "--data-dir"]).arg(cluster.path("data1")));
    assert_eq!(code, Some(1), "{errors}");
    let cause = "belongs to a cluster whose other nodes are 2, 3, but no peers are configured";
    assert!(errors.contains(cause), "{errors}");
}

#[test]
fn single_node_with_a_raft_listener_grows_into_a_cluster() {
    let directory = tempfile::tempdir().expect("a directory");
    let ports: Vec<(FreePort, FreePort)> = (0..3).map(|_| (FreePort::new(), FreePort::new())).collect();
    let raft = |index: usize| format!("127.0.0.1:{}", ports[index].1.number());
    let kafka = |index: usize| std::net::SocketAddr::from(([127, 0, 0, 1], ports[index].0.number()));
    let mut nodes: Vec<ServerProcess> = (0..3)
        .map(|index| {
            let mut arguments = vec!["--node-id".to_owned(), (index + 1).to_string()];
            arguments.extend([
                "--raft-addr".to_owned(),
                raft(index),
                "--bind".to_owned(),
                kafka(index).to_string(),
            ]);
            if index > 0 {
                arguments.extend(["--join".to_owned(), raft(index - 1)]);
            }
            ServerProcess::start(directory.path(), &format!("node{}", index + 1), &arguments)
        })
        .collect();
    let wait_for_three_brokers = |index: usize| {
        wait_for("three nodes", || {
            let brokers = Client::try_connect(kafka(index))?.brokers()?;
            (brokers == [1, 2, 3]).then_some(())
        });
    };
    (0..3).for_each(wait_for_three_brokers);
    Client::connect(kafka(2)).create_topic(TOPIC, 3);
    let leader = wait_for("a leader", || Client::try_connect(kafka(0))?.leader(TOPIC));
    let leader = leader as usize - 1;
    wait_for("a produce", || Client::try_connect(kafka(leader))?.produce(TOPIC, "one").ok());
    for index in 0..3 {
        let read = wait_for("a read", || Client::try_connect(kafka(index))?.read_all(TOPIC).ok());
        assert_eq!(read, ["one"]);
    }
    for node in &mut nodes {
        send_signal(&node.child, "TERM");
        let status = wait_for("the node stops", || node.child.try_wait().expect("it can be waited for"));
        assert!(status.success(), "{status}\n{}", node.read_log());
        assert_eq!(warnings_and_errors(&node.read_log()), Vec::<&str>::new(), "{}", node.read_log());
    }
}

#[test]
fn join_with_the_id_of_a_running_node_is_rejected() {
    let cluster = Cluster::start(3);
    cluster.wait_for_brokers(3);
    let directory = tempfile::tempdir().expect("a directory");
    let raft = FreePort::new();
    let arguments = ["--node-id", "2", "--kafka-port", "0", "--join"].map(str::to_owned);
    let addresses =
        [cluster.raft_address(1), "--raft-addr".to_owned(), format!("127.0.0.1:{}", raft.number())];
    let second = ServerProcess::start(directory.path(), "second", &[&arguments[..], &addresses].concat());
    let rejection = format!("node 2 is already running at {}", cluster.raft_address(2));
    wait_for("the rejection", || second.read_log().contains(&rejection).then_some(()));
    assert!(!second.read_log().contains("is listening"), "{}", second.read_log());
    assert!(!cluster.read_log(1).contains("a node that is not yet a member"), "{}", cluster.read_log(1));
}

/// A server process that is configured only by its arguments and is killed on drop.
struct ServerProcess {
    child: Child,
    log: PathBuf,
}

impl ServerProcess {
    fn start(directory: &Path, name: &str, arguments: &[String]) -> ServerProcess {
        let log = directory.join(format!("{name}.log"));
        let child = server_command()
            .args(arguments)
            .arg("--data-dir")
            .arg(directory.join(name))
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log).expect("a log"))
            .spawn();
        ServerProcess { child: child.expect("the server starts"), log }
    }

    fn read_log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("---- {}\n{}", self.log.display(), self.read_log());
        }
    }
}
