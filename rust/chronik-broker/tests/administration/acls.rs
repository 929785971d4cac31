//! Tests of DescribeAcls, CreateAcls and DeleteAcls.

use std::collections::BTreeMap;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_acls::AclCreation;
use chronik_wire::messages::delete_acls::DeleteAclsFilter;
use chronik_wire::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

const ANY: i8 = 1;
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const READ: i8 = 3;
const ALLOW: i8 = 3;

fn cluster_with_authorizer() -> TestCluster {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned();
    let config = BTreeMap::from([
        ("authorizer.class.name".to_owned(), authorizer),
        ("super.users".to_owned(), "User:ANONYMOUS".to_owned()),
    ]);
    TestCluster::start(3, &Options { config, ..Options::default() })
}

fn acl_creation(pattern: i8, name: &str) -> AclCreation {
    AclCreation {
        resource_type: TOPIC,
        resource_name: name.to_owned(),
        resource_pattern_type: pattern,
        principal: "User:test".to_owned(),
        host: "*".to_owned(),
        operation: READ,
        permission_type: ALLOW,
    }
}

fn create_acls(cluster: &mut TestCluster, node: i32, creations: Vec<AclCreation>) -> Vec<ErrorCode> {
    let response = cluster.call(NodeId(node), 3, &CreateAclsRequest { creations });
    response.results.into_iter().map(|result| result.error_code).collect()
}

fn describe_acls(cluster: &mut TestCluster, node: i32, principal: Option<&str>) -> (ErrorCode, Vec<String>) {
    let request = DescribeAclsRequest {
        resource_type_filter: TOPIC,
        pattern_type_filter: ANY,
        principal_filter: principal.map(str::to_owned),
        operation: ANY,
        permission_type: ANY,
        ..DescribeAclsRequest::default()
    };
    let response = cluster.call(NodeId(node), 3, &request);
    let described = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| format!("{} {}", resource.resource_name, acl.principal))
    });
    (response.error_code, described.collect())
}

fn delete_filter(pattern: i8, operation: i8) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: TOPIC,
        pattern_type_filter: pattern,
        operation,
        permission_type: ANY,
        ..DeleteAclsFilter::default()
    }
}

#[test]
fn acls_are_created_described_at_every_node_and_deleted() {
    let mut cluster = cluster_with_authorizer();
    assert_eq!(describe_acls(&mut cluster, 1, None), (ErrorCode::NONE, vec![]));
    let bad = AclCreation { operation: ANY, ..acl_creation(LITERAL, "a") };
    let codes =
        create_acls(&mut cluster, 2, vec![acl_creation(LITERAL, "a"), bad, acl_creation(PREFIXED, "b")]);
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::INVALID_REQUEST, ErrorCode::NONE]);
    for node in 1..=3 {
        let described = vec!["a User:test".to_owned(), "b User:test".to_owned()];
        assert_eq!(describe_acls(&mut cluster, node, Some("User:test")), (ErrorCode::NONE, described));
        assert_eq!(describe_acls(&mut cluster, node, Some("*")), (ErrorCode::NONE, vec![]));
    }
    let filters = vec![delete_filter(PREFIXED, 0), delete_filter(PREFIXED, READ), delete_filter(ANY, ANY)];
    let response = cluster.call(NodeId(3), 3, &DeleteAclsRequest { filters });
    let results: Vec<_> = response
        .filter_results
        .iter()
        .map(|result| {
            (
                result.error_code,
                result.matching_acls.iter().map(|acl| acl.resource_name.as_str()).collect::<Vec<_>>(),
            )
        })
        .collect();
    let none = ErrorCode::NONE;
    assert_eq!(results, [(ErrorCode::INVALID_REQUEST, vec![]), (none, vec!["b"]), (none, vec!["a"])]);
    assert_eq!(describe_acls(&mut cluster, 1, None), (none, vec![]));
}

#[test]
fn acl_apis_return_security_disabled_without_an_authorizer() {
    let mut cluster = TestCluster::start(3, &Options::default());
    let disabled = ErrorCode::SECURITY_DISABLED;
    assert_eq!(describe_acls(&mut cluster, 1, None), (disabled, vec![]));
    assert_eq!(create_acls(&mut cluster, 1, vec![acl_creation(LITERAL, "a")]), [disabled]);
    let response = cluster.call(NodeId(1), 3, &DeleteAclsRequest { filters: vec![delete_filter(ANY, ANY)] });
    assert_eq!(response.filter_results[0].error_code, disabled);
}
