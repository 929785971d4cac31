//! What can be done to what, with Kafka's numbers.

/// The name of the cluster as a resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// Something that a client may be allowed to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Operation {
    /// Reads records; takes part in a group.
    Read = 3,
    /// Writes records; uses a transactional id.
    Write = 4,
    /// Creates topics.
    Create = 5,
    /// Deletes topics, records or groups.
    Delete = 6,
    /// Changes a resource.
    Alter = 7,
    /// Sees that a resource is there, and what it looks like.
    Describe = 8,
    /// Acts as one of the brokers.
    ClusterAction = 9,
    /// Sees configuration.
    DescribeConfigs = 10,
    /// Changes configuration.
    AlterConfigs = 11,
    /// Writes records with a producer id.
    IdempotentWrite = 12,
    /// Creates delegation tokens for a user.
    CreateTokens = 13,
    /// Sees a user's delegation tokens.
    DescribeTokens = 14,
}

impl Operation {
    /// Every operation, by rising number.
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

    /// Whether who is allowed the operation of that number is allowed this one as well.
    pub(crate) fn is_implied_by(self, allowed: u8) -> bool {
        let implying: &[Operation] = match self {
            Operation::Describe => &[Operation::Read, Operation::Write, Operation::Delete, Operation::Alter],
            Operation::DescribeConfigs => &[Operation::AlterConfigs],
            _ => &[],
        };
        implying.iter().any(|operation| *operation as u8 == allowed)
    }
}

/// A kind of resource that access control entries are about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum ResourceType {
    /// A topic, by name.
    Topic = 2,
    /// A group, by name.
    Group = 3,
    /// The cluster, which is called [`CLUSTER_NAME`].
    Cluster = 4,
    /// A transactional id.
    TransactionalId = 5,
    /// A delegation token, by id.
    DelegationToken = 6,
    /// The owner of delegation tokens, as `User:name`.
    User = 7,
}

impl ResourceType {
    /// The operations that make sense for it.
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
