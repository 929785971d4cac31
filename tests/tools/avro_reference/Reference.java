// Reads one JSON list of schema texts per line. For one text it prints the parsed schema, or null if it is invalid. For
// two it prints why the first cannot read the second and why the second cannot read the first, or null if one is
// invalid. With the argument PROTOBUF, it prints each .proto text as Wire does, the parser of Confluent's Java client.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.squareup.wire.schema.Location;
import com.squareup.wire.schema.internal.parser.ProtoParser;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

void main(String[] arguments) throws Exception {
    ObjectMapper json = new ObjectMapper();
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    for (String line = input.readLine(); line != null; line = input.readLine()) {
        JsonNode texts = json.readTree(line);
        if (List.of(arguments).contains("PROTOBUF")) {
            String printed = ProtoParser.Companion.parse(Location.get(""), texts.get(0).asText()).toSchema();
            output.println(json.writeValueAsString(printed));
            continue;
        }
        Schema first = parse(texts.get(0).asText());
        Object result = first == null ? null : first.toString();
        if (texts.size() == 2) {
            Schema second = parse(texts.get(1).asText());
            result = first == null || second == null ? null : Arrays.asList(check(first, second), check(second, first));
        }
        output.println(json.writeValueAsString(result));
    }
}

static Schema parse(String text) {
    try {
        return new Schema.Parser().setValidateDefaults(true).parse(text);
    } catch (RuntimeException invalid) {
        return null;
    }
}

static List<String> check(Schema reader, Schema writer) {
    try {
        return SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult().getIncompatibilities()
                .stream().map(found -> found.getType().name()).distinct().sorted().toList();
    } catch (AvroRuntimeException error) {
        if (!error.getMessage().contains("matches multiple fields")) {
            throw error;
        }
        return List.of("AMBIGUOUS_FIELD_ALIAS");
    }
}
