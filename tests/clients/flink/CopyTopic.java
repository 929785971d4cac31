import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Locale;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple3;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * Copies each record of a topic, in upper case, to the same partition of another topic, exactly once.
 *
 * <p>The arguments are the bootstrap servers, the two topics and a folder for the checkpoints.
 */
public class CopyTopic {
    private static final int PARALLELISM = 2;
    private static final long CHECKPOINT_INTERVAL_MS = 2000;
    // The sink's default of one hour exceeds the broker's transaction.max.timeout.ms, as it does with Apache Kafka.
    private static final String TRANSACTION_TIMEOUT_MS = "900000";

    public static void main(String[] arguments) throws Exception {
        String servers = arguments[0];
        var source = KafkaSource.<Tuple3<Integer, String, String>>builder()
                .setBootstrapServers(servers)
                .setTopics(arguments[1])
                .setGroupId("flink")
                .setStartingOffsets(OffsetsInitializer.earliest())
                .setProperty("isolation.level", "read_committed")
                .setDeserializer(new Decoder())
                .build();
        var sink = KafkaSink.<Tuple3<Integer, String, String>>builder()
                .setBootstrapServers(servers)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("flink")
                .setProperty("transaction.timeout.ms", TRANSACTION_TIMEOUT_MS)
                .setRecordSerializer(new Encoder(arguments[2]))
                .build();

        var configuration = new Configuration();
        configuration.setString("execution.checkpointing.dir", Path.of(arguments[3]).toUri().toString());
        for (String key : new String[] {
            "jobmanager.bind-host", "taskmanager.bind-host", "taskmanager.host", "rest.bind-address", "rest.address"
        }) {
            configuration.setString(key, "127.0.0.1");
        }
        var environment = StreamExecutionEnvironment.createLocalEnvironment(PARALLELISM, configuration);
        environment.enableCheckpointing(CHECKPOINT_INTERVAL_MS);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").sinkTo(sink);
        environment.execute("copy");
    }

    /** Turns a record into its partition, key and value. */
    private static class Decoder implements KafkaRecordDeserializationSchema<Tuple3<Integer, String, String>> {
        @Override
        public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<Tuple3<Integer, String, String>> out) {
            String key = new String(record.key(), StandardCharsets.UTF_8);
            out.collect(Tuple3.of(record.partition(), key, new String(record.value(), StandardCharsets.UTF_8)));
        }

        @Override
        public TypeInformation<Tuple3<Integer, String, String>> getProducedType() {
            return Types.TUPLE(Types.INT, Types.STRING, Types.STRING);
        }
    }

    private static class Encoder implements KafkaRecordSerializationSchema<Tuple3<Integer, String, String>> {
        private final String topic;

        Encoder(String topic) {
            this.topic = topic;
        }

        @Override
        public ProducerRecord<byte[], byte[]> serialize(
                Tuple3<Integer, String, String> element, KafkaSinkContext context, Long timestamp) {
            byte[] value = element.f2.toUpperCase(Locale.ROOT).getBytes(StandardCharsets.UTF_8);
            return new ProducerRecord<>(topic, element.f0, element.f1.getBytes(StandardCharsets.UTF_8), value);
        }
    }
}
