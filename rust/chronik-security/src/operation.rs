//! ACL operations and resource types. The discriminants are Kafka's codes.

/// The resource name of the cluster in ACLs.
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// An operation that an ACL allows or denies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Operation {
    /// Consume from a topic, or be a member of a group.
    Read = 3,
    /// Produce to a topic, or use a transactional id.
    Write = 4,
    /// Create topics.
    Create = 5,
    /// Delete topics, records or groups.
    Delete = 6,
    /// Change a resource, for example by adding partitions to a topic or ACLs to the cluster.
    Alter = 7,
    /// See that a resource exists, and read its metadata.
    Describe = 8,
    /// Send inter-broker requests.
    ClusterAction = 9,
    /// Read the configs of a resource.
    DescribeConfigs = 10,
    /// Change the configs of a resource.
    AlterConfigs = 11,
    /// Obtain a producer id for idempotent writes.
    IdempotentWrite = 12,
    /// Create delegation tokens on behalf of a user.
    CreateTokens = 13,
    /// List a user's delegation tokens.
    DescribeTokens = 14,
}

impl Operation {
    /// Every operation, in ascending order of code.
    pub const ALL: [Operation; 12] = [
        Operation::Read,
        Operation::Write,
        Operation::Create,
        Operation::Delete,
        Operation::Alter,
        Operation::Describe,
        Operation::ClusterAction,
        Operation::DescribeConfigs,
        Operation::AlterConfigs,
        Operation::IdempotentWrite,
        Operation::CreateTokens,
        Operation::DescribeTokens,
    ];

    /// Whether an ACL that allows the operation with the code `allowed` also allows this operation.
    pub(crate) fn is_implied_by(self, allowed: u8) -> bool {
        let implying: &[Operation] = match self {
            Operation::Describe => &[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter],
            Operation::DescribeConfigs => &[Operation::AlterConfigs],
            _ => &[],
        };
        implying.iter().any(|operation| *operation as u8 == allowed)
    }
}

/// The type of resource that an ACL applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum ResourceType {
    /// A topic, by name.
    Topic = 2,
    /// A group, by name.
    Group = 3,
    /// The cluster, whose resource name is [`CLUSTER_NAME`].
    Cluster = 4,
    /// A transactional id.
    TransactionalId = 5,
    /// A delegation token, by id.
    DelegationToken = 6,
    /// The owner of delegation tokens, as `User:name`.
    User = 7,
}

impl ResourceType {
    /// Returns the operations that apply to resources of this type.
    pub fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            ResourceType::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            ResourceType::Cluster => {
                &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
            }
            ResourceType::TransactionalId => &[Write, Describe],
            ResourceType::DelegationToken => &[Describe],
            ResourceType::User => &[CreateTokens, DescribeTokens],
        }
    }
}
