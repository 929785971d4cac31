package shim;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;

/** Stands in for the authorizer, through which tests set up ACLs. chronik makes all authorization decisions. */
final class AclView extends View {
    private final Node node;

    AclView(Node node) {
        this.node = node;
    }

    public List<AclBinding> acls(AclBindingFilter filter) throws Exception {
        DescribeAclsResponseData response = node.client.send(new DescribeAclsRequest.Builder(filter).build().data(), 3);
        Errors.forCode(response.errorCode()).maybeThrow();
        return DescribeAclsResponse.aclBindings(response.resources());
    }

    public List<?> createAcls(AuthorizableRequestContext context, List<AclBinding> acls) throws Exception {
        var creations = acls.stream().map(CreateAclsRequest::aclCreation).toList();
        CreateAclsResponseData response = node.client.send(new CreateAclsRequestData().setCreations(creations), 3);
        return response.results().stream().map(result -> {
            Errors.forCode(result.errorCode()).maybeThrow();
            return CompletableFuture.completedFuture(AclCreateResult.SUCCESS);
        }).toList();
    }

    public List<?> deleteAcls(AuthorizableRequestContext context, List<AclBindingFilter> acls) throws Exception {
        var filters = acls.stream().map(DeleteAclsRequest::deleteAclsFilter).toList();
        DeleteAclsResponseData response = node.client.send(new DeleteAclsRequestData().setFilters(filters), 3);
        return response.filterResults().stream().map(result -> {
            Errors.forCode(result.errorCode()).maybeThrow();
            var deleted = result.matchingAcls().stream().map(DeleteAclsResponse::aclBinding);
            return CompletableFuture.completedFuture(
                    new AclDeleteResult(deleted.map(AclDeleteResult.AclBindingDeleteResult::new).toList()));
        }).toList();
    }
}
