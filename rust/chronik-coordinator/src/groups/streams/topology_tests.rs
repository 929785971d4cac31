//! Tests the partition counts of internal topics and the detection of invalid topologies.

use chronik_wire::messages::streams_common::{CopartitionGroup, Subtopology, TopicInfo, Topology};
use chronik_wire::messages::streams_group_heartbeat::status;

use super::topology::{ConfiguredTopology, configure};
use crate::groups::tests::image_with_topics;

/// Names and declared partition counts; 0 means undeclared.
type RepartitionTopics<'a> = &'a [(&'a str, i32)];

fn subtopology(
    id: &str,
    sources: &[&str],
    repartition_sources: RepartitionTopics<'_>,
    sinks: &[&str],
) -> Subtopology {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let topic = |(name, partitions): &(&str, i32)| TopicInfo {
        name: (*name).to_owned(),
        partitions: *partitions,
        ..Default::default()
    };
    Subtopology {
        subtopology_id: id.to_owned(),
        source_topics: names(sources),
        repartition_source_topics: repartition_sources.iter().map(topic).collect(),
        repartition_sink_topics: names(sinks),
        state_changelog_topics: vec![topic(&(&format!("log of {id}"), 0))],
        ..Default::default()
    }
}

/// Puts all sources of a subtopology into one copartition group.
fn with_copartitioned_sources(mut spec: Subtopology) -> Subtopology {
    let indexes = |count: usize| (0..).take(count).collect();
    spec.copartition_groups = vec![CopartitionGroup {
        source_topics: indexes(spec.source_topics.len()),
        repartition_source_topics: indexes(spec.repartition_source_topics.len()),
        ..Default::default()
    }];
    spec
}

/// Configures a topology in a cluster with the topics `t` (4 partitions) and `u` (2 partitions).
fn configure_topology(subtopologies: Vec<Subtopology>) -> Result<ConfiguredTopology, String> {
    configure(&Topology { epoch: 0, subtopologies }, &image_with_topics(&[("t", 1, 4), ("u", 2, 2)]))
}

fn partition_counts(subtopologies: Vec<Subtopology>) -> Vec<(String, i32)> {
    configure_topology(subtopologies).expect("valid").partition_counts.into_iter().collect()
}

fn topic_mismatch_status(subtopologies: Vec<Subtopology>) -> (i8, String) {
    let problem = configure_topology(subtopologies).expect("valid").problem.expect("a problem");
    (problem.status_code, problem.status_detail)
}

#[test]
fn partition_count_propagates_in_any_subtopology_order() {
    let chain = || {
        vec![
            subtopology("c", &[], &[("s", 0)], &[]),
            subtopology("b", &["u"], &[("r", 0)], &["s"]),
            subtopology("a", &["t"], &[], &["r"]),
        ]
    };
    let expected = [("log of a", 4), ("log of b", 4), ("log of c", 4), ("r", 4), ("s", 4)];
    let expected = expected.map(|(name, size)| (name.to_owned(), size));
    assert_eq!(partition_counts(chain()), expected);
    assert_eq!(partition_counts(chain().into_iter().rev().collect()), expected);
    let configured = configure_topology(chain()).expect("valid");
    assert!(configured.subtopologies.values().all(|spec| spec.tasks == 4 && spec.has_state));
}

#[test]
fn cycle_uses_known_counts_and_unresolvable_topologies_are_rejected() {
    let cycle = vec![
        subtopology("a", &["t"], &[("back", 0)], &["on"]),
        subtopology("b", &[], &[("on", 0)], &["back"]),
    ];
    let counts = partition_counts(cycle);
    assert!(counts.iter().all(|(_, size)| *size == 4), "{counts:?}");
    let cycle_without_source =
        vec![subtopology("a", &[], &[("back", 0)], &["on"]), subtopology("b", &[], &[("on", 0)], &["back"])];
    assert!(configure_topology(cycle_without_source).unwrap_err().contains("There may be loops"));
    let unwritten = vec![subtopology("a", &["t"], &[("r", 0)], &[])];
    assert!(configure_topology(unwritten).unwrap_err().contains("never used as a sink topic"));
    assert!(
        configure_topology(vec![subtopology("a", &[], &[], &[])])
            .unwrap_err()
            .contains("No source topics found")
    );
}

#[test]
fn large_cyclic_topology_is_resolved() {
    let count = 900;
    let name = |index: usize| format!("r{index}");
    let subtopologies: Vec<Subtopology> = (0..count)
        .map(|index| {
            let mut spec = subtopology(&index.to_string(), &[], &[], &[&name(index)]);
            // Each subtopology reads the output of 29 others.
            spec.repartition_source_topics = (1..30)
                .map(|step| TopicInfo { name: name((index + step * 31) % count), ..Default::default() })
                .collect();
            spec
        })
        .chain([subtopology("first", &["u"], &[], &["r0"])])
        .collect();
    assert!(partition_counts(subtopologies).iter().all(|(_, size)| *size == 2));
}

#[test]
fn copartitioned_sources_get_the_same_partition_count() {
    let writer = subtopology("0", &["t"], &[], &["r", "s"]);
    let count_of = |subtopologies: Vec<Subtopology>, topic: &str| {
        partition_counts(subtopologies)
            .into_iter()
            .find(|(name, _)| name == topic)
            .expect("the topic has a count")
            .1
    };
    // External source topics determine the count; without them a declared count does, and otherwise the
    // largest count.
    let with_source_topic = with_copartitioned_sources(subtopology("1", &["u"], &[("r", 0), ("s", 0)], &[]));
    assert_eq!(count_of(vec![writer.clone(), with_source_topic], "r"), 2);
    let with_declared_count = with_copartitioned_sources(subtopology("1", &[], &[("r", 0), ("s", 7)], &[]));
    assert_eq!(count_of(vec![writer.clone(), with_declared_count], "r"), 7);
    let undeclared = with_copartitioned_sources(subtopology("1", &[], &[("r", 0), ("s", 0)], &[]));
    assert_eq!(count_of(vec![writer.clone(), undeclared], "r"), 4);

    let sources_differ = with_copartitioned_sources(subtopology("1", &["t", "u"], &[], &[]));
    let (code, detail) = topic_mismatch_status(vec![sources_differ]);
    assert_eq!(code, status::INCORRECTLY_PARTITIONED_TOPICS);
    assert!(detail.ends_with("[t=4, u=2]"), "{detail}");
    let declared_counts_differ =
        with_copartitioned_sources(subtopology("1", &[], &[("r", 3), ("s", 7)], &[]));
    assert!(topic_mismatch_status(vec![writer.clone(), declared_counts_differ]).1.ends_with("[r=3, s=7]"));
    let source_and_declared_differ = with_copartitioned_sources(subtopology("1", &["u"], &[("r", 3)], &[]));
    assert!(
        topic_mismatch_status(vec![writer, source_and_declared_differ])
            .1
            .contains("[3] of repartition topic [r]")
    );
}

#[test]
fn internal_topic_with_wrong_partition_count_is_reported() {
    let mut subtopologies = vec![subtopology("0", &["t"], &[], &[])];
    subtopologies[0].state_changelog_topics[0].name = "u".to_owned();
    let (code, detail) = topic_mismatch_status(subtopologies);
    assert_eq!(code, status::INCORRECTLY_PARTITIONED_TOPICS);
    assert!(detail.ends_with("expected 4, found 2"), "{detail}");
}
