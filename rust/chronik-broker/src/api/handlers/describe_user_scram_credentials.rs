//! DescribeUserScramCredentials (key 50), version 0.
//!
//! Returns the mechanisms for which each user has credentials, and their iteration counts. The keys are never
//! returned. A request without user names describes all users that have credentials. A user without
//! credentials gets RESOURCE_NOT_FOUND, and a user that is listed twice gets DUPLICATE_RESOURCE.
//!
//! Tests: tests/administration/features.rs, tests/authentication.rs.

use std::collections::BTreeMap;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};

use super::{Context, HandlerResult};
use crate::api::metadata_view::MetadataView;
use crate::shard::errors;

pub(crate) async fn handle(
    context: Context,
    request: DescribeUserScramCredentialsRequest,
) -> HandlerResult<DescribeUserScramCredentialsResponse> {
    let metadata = MetadataView::for_request(&context).await;
    if !metadata.has_passed_gate {
        return Ok(Some(DescribeUserScramCredentialsResponse {
            error_code: ErrorCode::LEADER_NOT_AVAILABLE,
            error_message: Some(errors::METADATA_UNCONFIRMED.to_owned()),
            ..Default::default()
        }));
    }
    let requested = request.users.filter(|users| !users.is_empty());
    let mut occurrences_by_user: BTreeMap<String, usize> = BTreeMap::new();
    match requested {
        Some(users) => {
            users.into_iter().for_each(|user| *occurrences_by_user.entry(user.name).or_default() += 1)
        }
        None => occurrences_by_user
            .extend(metadata.image.scram_credentials.keys().map(|(user, _)| (user.clone(), 1))),
    }
    let results = occurrences_by_user
        .into_iter()
        .map(|(user, occurrences)| describe_user(&metadata.image, user, occurrences))
        .collect();
    Ok(Some(DescribeUserScramCredentialsResponse { results, ..Default::default() }))
}

fn describe_user(image: &MetaImage, user: String, occurrences: usize) -> DescribeUserScramCredentialsResult {
    let info = |(key, credential): (&(String, u8), &chronik_metadata::ScramCredential)| CredentialInfo {
        mechanism: i8::try_from(key.1).unwrap_or(0),
        iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
    };
    let user_keys = (user.clone(), 0)..=(user.clone(), u8::MAX);
    let credential_infos: Vec<_> = image.scram_credentials.range(user_keys).map(info).collect();
    let (error_code, message) = if occurrences > 1 {
        (
            ErrorCode::DUPLICATE_RESOURCE,
            Some("Cannot describe SCRAM credentials for the same user twice in a single request"),
        )
    } else if credential_infos.is_empty() {
        (ErrorCode::RESOURCE_NOT_FOUND, Some("Attempt to describe a user credential that does not exist"))
    } else {
        (ErrorCode::NONE, None)
    };
    DescribeUserScramCredentialsResult {
        error_message: message.map(|message| format!("{message}: {user}")),
        user,
        error_code,
        credential_infos: if error_code == ErrorCode::NONE { credential_infos } else { Vec::new() },
    }
}
