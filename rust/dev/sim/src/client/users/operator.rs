//! The operator, a super user that sets and deletes the passwords and ACLs of the simulated users.

use std::rc::Rc;

use chronik_broker::security::{ITERATIONS, Mechanism, Operation, ResourceType, salted_password};
use chronik_metadata::acl_kinds::LITERAL;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_user_scram_credentials::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use chronik_wire::messages::create_acls::AclCreation;
use chronik_wire::messages::delete_acls::DeleteAclsFilter;
use chronik_wire::messages::*;
use chronik_wire::types::NodeId;

use super::{GUARDED_TOPIC, PASSWORD, User};
use crate::client::{Client, Workload};
use crate::random::Random;

pub(super) const ACLS_VERSION: i16 = 3;
const ANY: i8 = 1;
const ALLOW: i8 = 3;
const SCRAM_SHA_256: i8 = 1;
const SALT: &[u8] = b"salt";

/// Sets the password of every user and grants write permission to `User::Steady`. Returns when every node has
/// all the users.
pub(crate) async fn create_users(workload: Rc<Workload>, random: Random) {
    if !workload.plan.users {
        return;
    }
    let client = Client::new(&workload, "operator", None, random);
    while !grant_write(&client, &User::Steady.name()).await {
        client.back_off().await;
    }
    for user in User::ALL {
        while !set_password(&client, &user.name(), Some(PASSWORD)).await {
            client.back_off().await;
        }
    }
    let nodes = workload.known_nodes().clone();
    for node in nodes {
        while !has_all_users(&client, node).await {
            client.back_off().await;
        }
    }
}

/// Repeatedly changes the password and the write permission of `User::Changing`.
pub(crate) async fn churn_password_and_acls(client: Client) {
    let user = &User::Changing.name();
    while !client.is_closing() {
        let is_done = match client.random.below(10) {
            0 => set_password(&client, user, None).await,
            1 => set_password(&client, user, Some("another")).await,
            2..6 => set_password(&client, user, Some(PASSWORD)).await,
            6..8 => grant_write(&client, user).await,
            _ => revoke_write(&client, user).await,
        };
        if is_done {
            client.workload.observations.record_rare_path("users_changed");
        }
        client.long_pause().await;
    }
}

/// Builds the CreateAcls request that allows `user` to write to the guarded topic.
pub(super) fn create_write_acl_request(user: &str) -> CreateAclsRequest {
    let creation = AclCreation {
        resource_type: ResourceType::Topic as i8,
        resource_name: GUARDED_TOPIC.to_owned(),
        resource_pattern_type: LITERAL as i8,
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: Operation::Write as i8,
        permission_type: ALLOW,
    };
    CreateAclsRequest { creations: vec![creation] }
}

pub(super) async fn grant_write(client: &Client, user: &str) -> bool {
    let response =
        client.send_request(client.random_node(), false, ACLS_VERSION, &create_write_acl_request(user)).await;
    matches!(response, Ok(response) if response.results[0].error_code.is_none())
}

pub(super) async fn revoke_write(client: &Client, user: &str) -> bool {
    let filters = vec![DeleteAclsFilter {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        principal_filter: Some(format!("User:{user}")),
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }];
    let response =
        client.send_request(client.random_node(), false, ACLS_VERSION, &DeleteAclsRequest { filters }).await;
    matches!(response, Ok(response) if response.filter_results[0].error_code.is_none())
}

pub(super) async fn set_password(client: &Client, user: &str, password: Option<&str>) -> bool {
    let (name, mechanism, iterations) = (user.to_owned(), SCRAM_SHA_256, *ITERATIONS.start());
    let mut request = AlterUserScramCredentialsRequest::default();
    match password {
        None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
        Some(password) => request.upsertions.push(ScramCredentialUpsertion {
            name,
            mechanism,
            iterations: iterations.cast_signed(),
            salt: SALT.into(),
            salted_password: salted_password(Mechanism::ScramSha256, password, SALT, iterations).into(),
        }),
    }
    let response = client.send_request(client.random_node(), false, 0, &request).await;
    let is_done = |code| matches!(code, ErrorCode::NONE | ErrorCode::RESOURCE_NOT_FOUND);
    response.is_ok_and(|response| is_done(response.results[0].error_code))
}

async fn has_all_users(client: &Client, node: NodeId) -> bool {
    let response = client.send_request(node, false, 0, &DescribeUserScramCredentialsRequest::default()).await;
    matches!(response, Ok(response) if response.results.len() == User::ALL.len())
}
