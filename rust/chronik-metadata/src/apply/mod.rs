//! Applies actions to the controller's state, with one function per kind of action.
//!
//! A function that rejects an action, or one item of it, makes no change to the state for that action or
//! item.

pub(crate) mod acls;
pub(crate) mod brokers;
mod checks;
pub(crate) mod configs;
pub(crate) mod delegation_tokens;
mod deletions;
pub(crate) mod levels;
mod losses;
pub(crate) mod partitions;
pub(crate) mod quotas;
pub(crate) mod reassignments;
pub(crate) mod scram;
pub(crate) mod topics;
pub(crate) mod unclean_elections;

use crate::command::Action;
use crate::controller_state::ControllerState;
use crate::item_error::ItemError;
use crate::limits;
use crate::reply::ReplyBody;
use chronik_wire::error_code::ErrorCode;

/// Applies one action to the state and returns the body of its reply.
pub(crate) fn apply_action(state: &mut ControllerState, action: &Action) -> ReplyBody {
    if !matches!(action, Action::RaiseLevel { .. })
        && let Err(error) = action.check_level(state.image.level)
    {
        return ReplyBody::Rejected(error);
    }
    let outcome = match action {
        Action::RaiseLevel { level } => Ok(levels::raise(state, *level)),
        Action::SetClusterId { cluster_id } => brokers::set_cluster_id(state, cluster_id),
        Action::RegisterBroker(registration) => brokers::register(state, registration),
        Action::DeclarePolicy(declaration) => brokers::declare_policy(state, declaration),
        Action::NameListeners(listeners) => brokers::set_listeners(state, listeners),
        Action::UnregisterBroker { id } => brokers::unregister(state, *id),
        Action::CreateTopics(create) => check_item_count(create.topics.len())
            .map(|()| ReplyBody::TopicsCreated(topics::create(state, create))),
        Action::DeleteTopics(delete) => check_item_count(delete.topics.len())
            .map(|()| ReplyBody::TopicsDeleted(deletions::delete(state, delete))),
        Action::StartDeletions(delete) => check_item_count(delete.topics.len())
            .and_then(|()| deletions::start(state, delete))
            .map(ReplyBody::TopicsDeleted),
        Action::CompleteDeletions { topics } => Ok(deletions::complete(state, topics)),
        Action::AlterConfigs(alter) => check_item_count(alter.resources.len())
            .map(|()| ReplyBody::ConfigsAltered(configs::alter(state, alter))),
        Action::AlterReassignments(alter) => check_item_count(alter.partitions.len())
            .map(|()| ReplyBody::ReassignmentsAltered(reassignments::alter(state, alter))),
        Action::CompleteReassignments { arrived } => {
            check_item_count(arrived.len()).map(|()| reassignments::complete(state, arrived))
        }
        Action::CreatePartitions(create) => check_item_count(create.topics.len())
            .map(|()| ReplyBody::PartitionsCreated(partitions::create(state, create))),
        Action::AlterQuotas(alter) => check_item_count(alter.entries.len())
            .map(|()| ReplyBody::QuotasAltered(quotas::alter(state, alter))),
        Action::CreateAcls { acls } => {
            check_item_count(acls.len()).map(|()| ReplyBody::AclsCreated(acls::create(state, acls)))
        }
        Action::DeleteAcls { filters } => {
            check_item_count(filters.len()).map(|()| ReplyBody::AclsDeleted(acls::delete(state, filters)))
        }
        Action::AlterScramCredentials(alter) => check_item_count(alter.changes.len())
            .map(|()| ReplyBody::ScramCredentialsAltered(scram::alter(state, alter))),
        Action::CreateDelegationToken(create) => delegation_tokens::create(state, create),
        Action::ExpireDelegationToken { id, at_ms } => {
            delegation_tokens::set_expiry_or_remove(state, id, *at_ms)
        }
        Action::DrainBroker(drain) => reassignments::start_draining_broker(state, drain),
        Action::CancelRemoval { id } => reassignments::cancel_broker_removal(state, *id),
        Action::ReadmitBroker { id } => reassignments::admit_replaced_disk(state, *id),
        Action::ReplaceReplicas { broker, replicas } => {
            reassignments::replace_corrupt_replicas(state, *broker, replicas)
        }
        Action::ElectUnclean(elect) => {
            check_item_count(elect.elections.len()).map(|()| unclean_elections::elect(state, elect))
        }
        Action::RecordLoss { ends } => {
            check_item_count(ends.len()).map(|()| losses::record(&mut state.image, ends))
        }
        Action::SettleLosses { coordinator, count } => {
            Ok(losses::settle(&mut state.image, *coordinator, *count))
        }
        Action::AllocateProducerIds { broker } => brokers::allocate_producer_ids(state, *broker),
    };
    outcome.unwrap_or_else(ReplyBody::Rejected)
}

fn check_item_count(items: usize) -> Result<(), ItemError> {
    if items > limits::ITEMS_PER_COMMAND_MAX {
        return Err(ItemError::new(
            ErrorCode::POLICY_VIOLATION,
            format!(
                "The request has {items} items, but the limit is {}. Split it into smaller requests.",
                limits::ITEMS_PER_COMMAND_MAX
            ),
        ));
    }
    Ok(())
}
