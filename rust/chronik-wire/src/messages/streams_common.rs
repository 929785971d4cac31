//! The structures that the requests and records of streams groups (KIP-1071) share: topologies, tasks and
//! endpoints.

message! {
    /// The topology of a Kafka Streams application. Heartbeats and the group's topology record (type 23) use
    /// the same structure.
    pub struct Topology [0..=0, flexible 0..] {
        /// The version of the topology, set by the application.
        epoch: i32 [0..],
        subtopologies: Vec<Subtopology> [0..],
    }

    /// An independent part of a topology, which has its own tasks.
    pub struct Subtopology {
        subtopology_id: String [0..],
        source_topics: Vec<String> [0..],
        /// Regular expressions that select further source topics.
        source_topic_regex: Vec<String> [0..],
        state_changelog_topics: Vec<TopicInfo> [0..],
        /// The repartition topics that the subtopology writes to.
        repartition_sink_topics: Vec<String> [0..],
        /// The repartition topics that the subtopology reads from.
        repartition_source_topics: Vec<TopicInfo> [0..],
        copartition_groups: Vec<CopartitionGroup> [0..],
    }

    /// Source topics that must have the same number of partitions, given as indexes into the lists of the
    /// subtopology.
    pub struct CopartitionGroup {
        /// Indexes into the subtopology's `source_topics`.
        source_topics: Vec<i16> [0..],
        /// Indexes into the subtopology's `source_topic_regex`.
        source_topic_regex: Vec<i16> [0..],
        /// Indexes into the subtopology's `repartition_source_topics`.
        repartition_source_topics: Vec<i16> [0..],
    }

    /// An internal topic of an application: a changelog or repartition topic.
    pub struct TopicInfo {
        name: String [0..],
        /// The partition count, or 0 to derive it from the source topics.
        partitions: i32 [0..],
        /// 0 to use the cluster's default.
        replication_factor: i16 [0..],
        topic_configs: Vec<KeyValue> [0..],
    }

    pub struct KeyValue {
        key: String [0..],
        value: String [0..],
    }

    /// The address at which an application instance serves interactive queries.
    pub struct Endpoint {
        host: String [0..],
        port: u16 [0..],
    }

    /// The tasks of one subtopology.
    pub struct TaskIds {
        subtopology_id: String [0..],
        /// The source partitions that the tasks process, one per task.
        partitions: Vec<i32> [0..],
    }

    /// A position in the changelogs of one task.
    pub struct TaskOffset {
        subtopology_id: String [0..],
        partition: i32 [0..],
        /// The sum of the offsets of all the task's changelogs.
        offset: i64 [0..],
    }
}

nullable_struct!(Topology);
nullable_struct!(Endpoint);
