//! How many partitions the topics of an application get, and which applications can never run.

use chronik_wire::messages::streams_common::{CopartitionGroup, Subtopology, TopicInfo, Topology};
use chronik_wire::messages::streams_group_heartbeat::status;

use super::topology::{ConfiguredTopology, configure};
use crate::groups::tests::topics;

/// Repartition topics with their sizes.
type Sized<'a> = &'a [(&'a str, i32)];

fn part(id: &str, own: &[&str], read: Sized<'_>, written: &[&str]) -> Subtopology {
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let topic = |(name, partitions): &(&str, i32)| TopicInfo {
        name: (*name).to_owned(),
        partitions: *partitions,
        ..Default::default()
    };
    Subtopology {
        subtopology_id: id.to_owned(),
        source_topics: names(own),
        repartition_source_topics: read.iter().map(topic).collect(),
        repartition_sink_topics: names(written),
        state_changelog_topics: vec![topic(&(&format!("log of {id}"), 0))],
        ..Default::default()
    }
}

/// Has all sources of a part joined.
fn joined(mut part: Subtopology) -> Subtopology {
    let indexes = |count: usize| (0..).take(count).collect();
    part.copartition_groups = vec![CopartitionGroup {
        source_topics: indexes(part.source_topics.len()),
        repartition_source_topics: indexes(part.repartition_source_topics.len()),
        ..Default::default()
    }];
    part
}

/// With the topics `t` (4 partitions) and `u` (2).
fn configured(subtopologies: Vec<Subtopology>) -> Result<ConfiguredTopology, String> {
    configure(&Topology { epoch: 0, subtopologies }, &topics(&[("t", 1, 4), ("u", 2, 2)]))
}

fn sizes(parts: Vec<Subtopology>) -> Vec<(String, i32)> {
    configured(parts).expect("valid").partitions.into_iter().collect()
}

fn problem(parts: Vec<Subtopology>) -> (i8, String) {
    let problem = configured(parts).expect("valid").problem.expect("a problem");
    (problem.status_code, problem.status_detail)
}

#[test]
fn a_size_goes_down_the_topology_whatever_the_order_of_its_parts() {
    let chain = || {
        vec![
            part("c", &[], &[("s", 0)], &[]),
            part("b", &["u"], &[("r", 0)], &["s"]),
            part("a", &["t"], &[], &["r"]),
        ]
    };
    let expected = [("log of a", 4), ("log of b", 4), ("log of c", 4), ("r", 4), ("s", 4)];
    let expected = expected.map(|(name, size)| (name.to_owned(), size));
    assert_eq!(sizes(chain()), expected);
    assert_eq!(sizes(chain().into_iter().rev().collect()), expected);
    let configured = configured(chain()).expect("valid");
    assert!(configured.subtopologies.values().all(|part| part.tasks == 4 && part.has_state));
}

#[test]
fn parts_that_feed_each_other_go_by_what_is_known() {
    let circle = vec![part("a", &["t"], &[("back", 0)], &["on"]), part("b", &[], &[("on", 0)], &["back"])];
    let sizes = sizes(circle);
    assert!(sizes.iter().all(|(_, size)| *size == 4), "{sizes:?}");
    let alone = vec![part("a", &[], &[("back", 0)], &["on"]), part("b", &[], &[("on", 0)], &["back"])];
    assert!(configured(alone).unwrap_err().contains("There may be loops"));
    let unwritten = vec![part("a", &["t"], &[("r", 0)], &[])];
    assert!(configured(unwritten).unwrap_err().contains("never used as a sink topic"));
    assert!(configured(vec![part("a", &[], &[], &[])]).unwrap_err().contains("No source topics found"));
}

#[test]
fn a_large_circle_is_walked_once() {
    let count = 900;
    let name = |index: usize| format!("r{index}");
    let parts: Vec<Subtopology> = (0..count)
        .map(|index| {
            let mut part = part(&index.to_string(), &[], &[], &[&name(index)]);
            // Each reads what thirty others write.
            part.repartition_source_topics = (1..30)
                .map(|step| TopicInfo { name: name((index + step * 31) % count), ..Default::default() })
                .collect();
            part
        })
        .chain([part("first", &["u"], &[], &["r0"])])
        .collect();
    assert!(sizes(parts).iter().all(|(_, size)| *size == 2));
}

#[test]
fn joined_sources_get_the_same_size() {
    let writes = part("0", &["t"], &[], &["r", "s"]);
    let size_of = |parts: Vec<Subtopology>, topic: &str| {
        sizes(parts).into_iter().find(|(name, _)| name == topic).expect("is there").1
    };
    // Own topics decide; else a size that the application gave; else the largest.
    let beside_own = joined(part("1", &["u"], &[("r", 0), ("s", 0)], &[]));
    assert_eq!(size_of(vec![writes.clone(), beside_own], "r"), 2);
    let beside_given = joined(part("1", &[], &[("r", 0), ("s", 7)], &[]));
    assert_eq!(size_of(vec![writes.clone(), beside_given], "r"), 7);
    let open = joined(part("1", &[], &[("r", 0), ("s", 0)], &[]));
    assert_eq!(size_of(vec![writes.clone(), open], "r"), 4);

    let own_differ = joined(part("1", &["t", "u"], &[], &[]));
    let (code, detail) = problem(vec![own_differ]);
    assert_eq!(code, status::INCORRECTLY_PARTITIONED_TOPICS);
    assert!(detail.ends_with("[t=4, u=2]"), "{detail}");
    let given_differ = joined(part("1", &[], &[("r", 3), ("s", 7)], &[]));
    assert!(problem(vec![writes.clone(), given_differ]).1.ends_with("[r=3, s=7]"));
    let own_and_given = joined(part("1", &["u"], &[("r", 3)], &[]));
    assert!(problem(vec![writes, own_and_given]).1.contains("[3] of repartition topic [r]"));
}

#[test]
fn an_internal_topic_of_another_size_is_told() {
    let mut parts = vec![part("0", &["t"], &[], &[])];
    parts[0].state_changelog_topics[0].name = "u".to_owned();
    let (code, detail) = problem(parts);
    assert_eq!(code, status::INCORRECTLY_PARTITIONED_TOPICS);
    assert!(detail.ends_with("expected 4, found 2"), "{detail}");
}
