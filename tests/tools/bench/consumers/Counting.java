// The consumer program for the Java client. __init__.py describes its arguments and its output.

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

static final Duration POLL = Duration.ofSeconds(1);

void main(String[] arguments) {
    Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "client.rack", arguments[3]);
    List<TopicPartition> assigned = IntStream.range(0, Integer.parseInt(arguments[2]))
        .mapToObj(number -> new TopicPartition(arguments[1], number))
        .toList();
    try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
        consumer.assign(assigned);
        assigned.forEach(partition -> consumer.seek(partition, 0));
        long total = 0;
        System.out.println(total);
        while (true) {
            int count = consumer.poll(POLL).count();
            if (count > 0) {
                total += count;
                System.out.println(total);
            }
        }
    }
}
