package shim;

import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.regex.Pattern;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.*;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.DescribeConfigsResponse.ConfigSource;
import org.apache.kafka.common.security.scram.internals.ScramFormatter;
import org.apache.kafka.common.security.scram.internals.ScramMechanism;
import org.apache.kafka.common.utils.Utils;

/** The shim's own requests to one node, in versions that Kafka 3.9 already had. */
final class Client {
    private static final Pattern SCRAM_ARGUMENT = Pattern.compile("(.+)=\\[name=(.+),password=(.+)]");

    private final Node node;
    private int port;
    private String user;
    private Connection connection;
    private volatile MetadataResponseData lastMetadata = new MetadataResponseData();

    Client(Node node) {
        this.node = node;
    }

    synchronized void use(int port, String user) {
        this.port = port;
        this.user = user;
    }

    synchronized void disconnect() {
        Utils.closeQuietly(connection, "connection");
        connection = null;
    }

    @SuppressWarnings("unchecked")
    <Response> Response send(ApiMessage request, int version) throws Exception {
        node.cluster.launch();
        synchronized (this) {
            if (connection != null) {
                try {
                    return (Response) connection.send(request, version);
                } catch (IOException closedWhileIdle) {
                    disconnect();
                }
            }
            connection = new Connection(port, user);
            return (Response) connection.send(request, version);
        }
    }

    /** Like the cache of a Kafka broker, the metadata of a stopped node keeps its last state. */
    MetadataResponseData metadata() throws Exception {
        if (node.started) {
            lastMetadata = send(new MetadataRequestData().setTopics(null), 12);
        }
        return lastMetadata;
    }

    Optional<MetadataResponseTopic> topic(String name) throws Exception {
        return Optional.ofNullable(metadata().topics().find(name));
    }

    Optional<MetadataResponsePartition> partition(TopicPartition id) throws Exception {
        return topic(id.topic()).stream()
                .flatMap(topic -> topic.partitions().stream())
                .filter(partition -> partition.partitionIndex() == id.partition())
                .findFirst();
    }

    long offset(TopicPartition id, long timestamp, IsolationLevel isolation) throws Exception {
        var partition = new ListOffsetsRequestData.ListOffsetsPartition()
                .setPartitionIndex(id.partition()).setTimestamp(timestamp);
        var topic = new ListOffsetsRequestData.ListOffsetsTopic().setName(id.topic()).setPartitions(List.of(partition));
        var request = new ListOffsetsRequestData()
                .setReplicaId(-1).setIsolationLevel(isolation.id()).setTopics(List.of(topic));
        ListOffsetsResponseData response = send(request, 7);
        return response.topics().get(0).partitions().get(0).offset();
    }

    /** Returns the settings that do not have their default value. */
    Properties settings(ConfigResource.Type type, String name) throws Exception {
        var resource = new DescribeConfigsRequestData.DescribeConfigsResource()
                .setResourceType(type.id()).setResourceName(name).setConfigurationKeys(null);
        DescribeConfigsResponseData response =
                send(new DescribeConfigsRequestData().setResources(List.of(resource)), 4);
        Properties settings = new Properties();
        for (var entry : response.results().get(0).configs()) {
            if (entry.value() != null && entry.configSource() != ConfigSource.DEFAULT_CONFIG.id()) {
                settings.put(entry.name(), entry.value());
            }
        }
        return settings;
    }

    /** Creates the user in an argument of `kafka-storage.sh format --add-scram`. */
    void addScramUser(String argument) throws Exception {
        var parts = SCRAM_ARGUMENT.matcher(argument).results().findFirst().orElseThrow();
        ScramMechanism mechanism = ScramMechanism.forMechanismName(parts.group(1));
        ScramFormatter formatter = new ScramFormatter(mechanism);
        byte[] salt = formatter.secureRandomBytes();
        var credential = new AlterUserScramCredentialsRequestData.ScramCredentialUpsertion()
                .setName(parts.group(2)).setMechanism(mechanism.type()).setIterations(mechanism.minIterations())
                .setSalt(salt)
                .setSaltedPassword(formatter.saltedPassword(parts.group(3), salt, mechanism.minIterations()));
        AlterUserScramCredentialsResponseData response =
                send(new AlterUserScramCredentialsRequestData().setUpsertions(List.of(credential)), 0);
        Errors.forCode(response.results().get(0).errorCode()).maybeThrow();
    }
}
