// Test driver for Confluent's Schema Registry client. tests/registry/test_other_languages.py checks its events.

import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.avro.AvroSchema;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.CachedSchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.SchemaRegistryClient;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import org.apache.flink.avro.registry.confluent.shaded.io.confluent.kafka.schemaregistry.client.rest.exceptions.RestClientException;
import org.apache.flink.avro.shaded.com.fasterxml.jackson.databind.ObjectMapper;

static final Map<String, String> arguments = new HashMap<>();

void main(String[] words) throws Exception {
    for (String word : List.of(words).subList(1, words.length)) {
        String[] pair = word.split("=", 2);
        arguments.put(pair[0], pair[1]);
    }
    switch (words[0]) {
        case "evolve" -> evolve();
        case "refer" -> refer();
        default -> throw new IllegalArgumentException("unknown job " + words[0]);
    }
}

/** Returns a client with an empty cache, so that its next call reaches the registry. */
static SchemaRegistryClient client() {
    return new CachedSchemaRegistryClient(arguments.get("url"), 100);
}

static AvroSchema schema(String name) {
    return new AvroSchema(arguments.get(name));
}

static void report(String event, Map<String, Object> fields) throws Exception {
    Map<String, Object> line = new HashMap<>(fields);
    line.put("event", event);
    System.out.println(new ObjectMapper().writeValueAsString(line));
}

interface Call {
    void run() throws Exception;
}

static int errorCode(Call call) throws Exception {
    try {
        call.run();
        return 0;
    } catch (RestClientException error) {
        return error.getErrorCode();
    }
}

static void evolve() throws Exception {
    String subject = arguments.get("subject");
    for (String name : List.of("first", "compatible")) {
        int id = client().register(subject, schema(name));
        report("registered", Map.of("id", id, "version", client().getLatestSchemaMetadata(subject).getVersion()));
    }
    AvroSchema breaking = schema("breaking");
    boolean compatible = client().testCompatibility(subject, breaking);
    report("rejected", Map.of("compatible", compatible, "code", errorCode(() -> client().register(subject, breaking))));

    // The text that the registry returns must identify the same version.
    var first = client().getSchemaById(1);
    report("found", Map.of("id", client().getId(subject, first), "version", client().getVersion(subject, first)));

    client().updateCompatibility(subject, "NONE");
    report("forced", Map.of("level", client().getCompatibility(subject), "id", client().register(subject, breaking)));

    List<Integer> versions = client().deleteSubject(subject);
    client().deleteSubject(subject, true);
    report("deleted", Map.of("versions", versions, "code", errorCode(() -> client().getSchemaById(1))));
}

/** Registers an order that refers to the subject "customer", and resolves the reference with another client. */
static void refer() throws Exception {
    client().register("customer", schema("customer"));
    var references = List.of(new SchemaReference(arguments.get("reference"), "customer", 1));
    var order = client().parseSchema(AvroSchema.TYPE, arguments.get("order"), references).orElseThrow();
    int id = client().register("orders-value", order, true);
    var resolved = ((AvroSchema) client().getSchemaBySubjectAndId("orders-value", id)).rawSchema();
    report("resolved", Map.of(
            "customer", resolved.getField("customer").schema().getFullName(),
            "subjects", client().getAllSubjectsById(id)));
}
