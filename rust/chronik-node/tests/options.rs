//! Tests that `Cluster::start` rejects invalid options with a descriptive error.

use chronik_node::{Cluster, ClusterError, ClusterOptions};

#[test]
fn start_rejects_invalid_options_and_ports_in_use() {
    let start_error = |change: fn(&mut ClusterOptions)| {
        let mut options = ClusterOptions::default();
        change(&mut options);
        Cluster::start(options).unwrap_err().to_string()
    };
    assert!(start_error(|options| options.nodes = 0).contains("nodes is 0"));
    assert!(start_error(|options| options.shards = 0).contains("shards is 0"));
    assert!(start_error(|options| options.racks = Some(vec![])).contains("racks has 0 entries"));
    assert!(start_error(|options| options.first_node_id = -1).contains("first_node_id is -1"));
    assert!(start_error(|options| options.profile.tick_ms = 1).contains("election timeout"));
    let unknown = start_error(|options| {
        options.config.insert("no.such.key".to_owned(), "1".to_owned());
    });
    assert!(unknown.contains("no.such.key"), "{unknown}");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let options = ClusterOptions {
        nodes: 1,
        ports: Some(vec![taken.local_addr().unwrap().port()]),
        ..ClusterOptions::default()
    };
    assert!(matches!(Cluster::start(options), Err(ClusterError::PortInUse { .. })));
}
