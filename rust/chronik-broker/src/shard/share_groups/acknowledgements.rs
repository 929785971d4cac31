//! Validates the acknowledgements in ShareFetch and ShareAcknowledge requests, and passes them to the
//! share-partition leaders.

use std::sync::Arc;

use chronik_coordinator::share::{AcknowledgeType, Acknowledgement};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::share_fetch::AcknowledgementBatch;
use chronik_wire::types::{Offset, PartitionIndex, PartitionKey};
use tokio::sync::oneshot;

use super::leader::ShareLeaders;
use crate::state::counters::increment;
use crate::state::share_groups::leader_requests::ShareLeaderRequest;
use crate::state::share_groups::sessions::{SessionPartition, ShareMember};

/// The acknowledgement batches that a request carries for one partition.
pub(crate) type PartitionAcknowledgements = (SessionPartition, Vec<AcknowledgementBatch>);

impl ShareLeaders {
    /// Passes a member's acknowledgements to the share-partition leaders and waits until they are persisted.
    /// Returns one error code per partition, in the order of the input. All acknowledgements are sent before
    /// any reply is awaited.
    pub(crate) async fn acknowledge(
        &self,
        member: ShareMember,
        acknowledgements: Vec<PartitionAcknowledgements>,
        may_renew: bool,
    ) -> Vec<ErrorCode> {
        let mut pending_replies = Vec::with_capacity(acknowledgements.len());
        for (partition, batches) in acknowledgements {
            pending_replies.push(match parse_acknowledgements(&batches, may_renew) {
                Ok(acknowledgements) => self.send_to_leader(&member, partition, acknowledgements).await,
                Err(code) => Err(code),
            });
        }
        let mut codes = Vec::with_capacity(pending_replies.len());
        for pending_reply in pending_replies {
            let code = match pending_reply {
                // A leader that stops drops its pending replies.
                Ok(reply) => reply.await.unwrap_or(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                Err(code) => code,
            };
            if code == ErrorCode::NONE {
                increment(&self.counters.share_acknowledgements);
            } else {
                increment(&self.counters.share_acknowledgements_refused);
            }
            codes.push(code);
        }
        codes
    }

    async fn send_to_leader(
        &self,
        share_member: &ShareMember,
        (topic, partition): SessionPartition,
        acknowledgements: Vec<Acknowledgement>,
    ) -> Result<oneshot::Receiver<ErrorCode>, ErrorCode> {
        let key = PartitionKey::new(topic, PartitionIndex(partition));
        let no_leader_error = || self.missing_leader_error(key);
        let handle = self.share.handle(&share_member.group, key).ok_or_else(no_leader_error)?;
        let (reply, pending_reply) = oneshot::channel();
        let member = Arc::clone(&share_member.member);
        let request = ShareLeaderRequest::Acknowledge { member, acknowledgements, reply };
        handle.inbox.send(request).await.map_err(|_| no_leader_error())?;
        Ok(pending_reply)
    }

    /// Returns the error code for a share-partition without a leader task on this node. Either the partition
    /// does not exist or is not led here, or the group has no acquired records in it under the current
    /// leadership.
    fn missing_leader_error(&self, key: PartitionKey) -> ErrorCode {
        let image = self.metadata.image();
        let Some(topic) = image.topic_by_id(key.topic) else { return ErrorCode::UNKNOWN_TOPIC_ID };
        if usize::try_from(key.partition.0).is_ok_and(|index| index >= topic.partitions.len()) {
            return ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        }
        match self.coordinators.leader_of(key) {
            Some(node) if node == self.config.node => ErrorCode::INVALID_RECORD_STATE,
            _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        }
    }
}

/// Validates acknowledgement batches and converts them from their wire format.
///
/// # Errors
/// INVALID_REQUEST for an empty or out-of-order range, an unknown acknowledge type, a number of types that is
/// neither 1 nor the number of records, or a renewal although `may_renew` is false.
fn parse_acknowledgements(
    batches: &[AcknowledgementBatch],
    may_renew: bool,
) -> Result<Vec<Acknowledgement>, ErrorCode> {
    let mut end = i64::MIN;
    let mut acknowledgements = Vec::with_capacity(batches.len());
    for batch in batches {
        let length =
            batch.last_offset.checked_sub(batch.first_offset).and_then(|length| length.checked_add(1));
        let has_matching_types = |length: i64| {
            batch.acknowledge_types.len() == 1 || i64::try_from(batch.acknowledge_types.len()) == Ok(length)
        };
        if !length.is_some_and(|length| length > 0 && has_matching_types(length)) || batch.first_offset < end
        {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        end = batch.last_offset;
        let kind = |number: &i8| {
            AcknowledgeType::from_code(*number).filter(|kind| may_renew || *kind != AcknowledgeType::Renew)
        };
        let types: Option<Vec<AcknowledgeType>> = batch.acknowledge_types.iter().map(kind).collect();
        acknowledgements.push(Acknowledgement {
            first: Offset(batch.first_offset),
            last: Offset(batch.last_offset),
            types: types.ok_or(ErrorCode::INVALID_REQUEST)?,
        });
    }
    Ok(acknowledgements)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(first_offset: i64, last_offset: i64, types: &[i8]) -> AcknowledgementBatch {
        AcknowledgementBatch { first_offset, last_offset, acknowledge_types: types.to_vec() }
    }

    #[test]
    fn invalid_acknowledgement_batches_are_rejected() {
        let ok =
            |batches: &[AcknowledgementBatch], may_renew| parse_acknowledgements(batches, may_renew).is_ok();
        assert!(ok(&[batch(0, 2, &[1]), batch(3, 4, &[0, 3])], false));
        assert!(ok(&[batch(0, 0, &[4])], true));
        for invalid in [
            vec![batch(2, 1, &[1])],
            vec![batch(0, 2, &[])],
            vec![batch(0, 2, &[1, 1])],
            vec![batch(0, 2, &[5])],
            vec![batch(0, 2, &[-1])],
            vec![batch(0, 2, &[4])],
            vec![batch(3, 4, &[1]), batch(0, 2, &[1])],
            vec![batch(i64::MIN, i64::MAX, &[1])],
        ] {
            assert_eq!(
                parse_acknowledgements(&invalid, false),
                Err(ErrorCode::INVALID_REQUEST),
                "{invalid:?}"
            );
        }
    }
}
