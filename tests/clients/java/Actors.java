import module java.base;
import com.fasterxml.jackson.core.io.JsonStringEncoder;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.BufferExhaustedException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The job `actors` for the Java client, which tests/clients/ACTORS.md defines. An instance is one actor. */
public final class Actors {
    private static final Duration POLL = Duration.ofMillis(500);
    private static final String PADDING = padding();

    private final String id;
    private final BlockingQueue<Map<String, String>> commands = new LinkedBlockingQueue<>();
    private KafkaProducer<String, String> producer;
    private boolean isTransactional;
    private Runnable closeClient = () -> { };

    private Actors(String id) {
        this.id = id;
    }

    public static void main(String[] arguments) throws IOException {
        Map<String, Actors> actors = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            Map<String, String> command = new HashMap<>();
            for (String word : ("name=" + line).split(" +")) {
                String[] parts = word.split("=", 2);
                command.put(parts[0], parts[1]);
            }
            actors.computeIfAbsent(command.get("id"), id -> {
                Actors actor = new Actors(id);
                new Thread(actor::run, id).start();
                return actor;
            }).commands.add(command);
        }
        synchronized (Actors.class) { // waits for an event that is partly written
            Runtime.getRuntime().halt(0);
        }
    }

    private void run() {
        try {
            while (true) {
                Map<String, String> command = commands.take();
                switch (command.get("name")) {
                    case "producer" -> producer(command);
                    case "send" -> send(command);
                    case "begin" -> producer.beginTransaction();
                    case "end" -> end(command.get("commit").equals("true"));
                    case "member" -> member(command);
                    case "scan" -> scan(command);
                    case "share" -> share(command);
                    default -> throw new IllegalArgumentException("unknown command " + command.get("name"));
                }
            }
        } catch (Exception error) {
            report("died", "error", error);
            closeClient.run();
        }
    }

    private Map<String, Object> settings(Map<String, String> command) {
        return new HashMap<>(Map.of("bootstrap.servers", command.get("bootstrap"), "client.id", id));
    }

    private void producer(Map<String, String> command) {
        Map<String, Object> settings = settings(command);
        settings.put("enable.idempotence", !command.get("kind").equals("plain"));
        isTransactional = command.get("kind").equals("transactional");
        if (isTransactional) {
            settings.put("transactional.id", id);
        }
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        closeClient = () -> producer.close(Duration.ZERO);
        if (isTransactional) {
            repeatAfterTimeout(producer::initTransactions);
        }
        report("ready", "acks", -1);
    }

    /** A transactional call that has timed out may still succeed, so the library permits only the same call. */
    private void repeatAfterTimeout(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (org.apache.kafka.common.errors.TimeoutException error) {
                warn(error);
            }
        }
    }

    private void send(Map<String, String> command) {
        int first = Integer.parseInt(command.get("first"));
        int bytes = Integer.parseInt(command.get("bytes"));
        int partition = Integer.parseInt(command.get("partition"));
        for (int number = first; number < first + Integer.parseInt(command.get("count")); number++) {
            StringBuilder value = new StringBuilder(id).append(':').append(number).append(':');
            while (value.length() < bytes) {
                value.append(PADDING, 0, Math.min(PADDING.length(), bytes - value.length()));
            }
            sendRecord(number, new ProducerRecord<>(command.get("topic"), partition, null, value.toString()));
        }
    }

    private void sendRecord(int number, ProducerRecord<String, String> record) {
        AtomicBoolean mustSend = new AtomicBoolean(true);
        try {
            while (mustSend.getAndSet(false)) {
                producer.send(record, (written, error) -> {
                    if (error instanceof BufferExhaustedException) { // passed before `send` returns
                        warn(error);
                        mustSend.set(true);
                    } else if (error != null) {
                        report("failed", "number", number, "error", error);
                    } else {
                        report("delivered", "number", number, "offset", written.offset());
                    }
                });
            }
        } catch (KafkaException error) {
            // The producer is in an error state, which only the abort of a transaction can clear.
            report("failed", "number", number, "error", error);
            if (!isTransactional) {
                throw error;
            }
        }
    }

    private void end(boolean commit) {
        producer.flush();
        if (commit) {
            try {
                repeatAfterTimeout(producer::commitTransaction);
                report("ended", "committed", true);
                return;
            } catch (ProducerFencedException | AuthorizationException fatal) {
                throw fatal;
            } catch (KafkaException error) { // if the error is fatal, the abort fails too
                warn(error);
            }
        }
        repeatAfterTimeout(producer::abortTransaction);
        report("ended", "committed", false);
    }

    private KafkaConsumer<String, String> consumer(Map<String, String> command, Map<String, String> group) {
        Map<String, Object> settings = settings(command);
        settings.putAll(group);
        settings.put("client.rack", command.get("rack"));
        settings.put("enable.auto.commit", false);
        settings.put("auto.offset.reset", "earliest");
        settings.put("isolation.level", "read_committed");
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private void member(Map<String, String> command) {
        var group = Map.of("group.id", command.get("group"), "group.protocol", command.get("protocol"));
        var consumer = consumer(command, group);
        closeClient = () -> consumer.close(CloseOptions.timeout(Duration.ZERO));
        consumer.subscribe(List.of(command.get("topic")), new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> revoked) { // also receives lost partitions
                var kept = consumer.assignment().stream().filter(it -> !revoked.contains(it));
                report("assigned", "partitions", kept.map(TopicPartition::partition).sorted().toList());
            }

            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
                var all = consumer.assignment().stream();
                report("assigned", "partitions", all.map(TopicPartition::partition).sorted().toList());
            }
        });
        while (true) {
            try {
                Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                for (var record : consumer.poll(POLL)) {
                    report("record", "partition", record.partition(), "offset", record.offset(), "value", label(record));
                    offsets.put(new TopicPartition(record.topic(), record.partition()),
                        new OffsetAndMetadata(record.offset() + 1, record.leaderEpoch(), ""));
                }
                if (!offsets.isEmpty()) {
                    consumer.commitSync(offsets);
                    offsets.forEach((it, next) -> report("committed", "partition", it.partition(), "offset", next.offset()));
                }
            } catch (RetriableException | CommitFailedException | RebalanceInProgressException error) {
                warn(error);
            }
        }
    }

    private void scan(Map<String, String> command) {
        var partition = new TopicPartition(command.get("topic"), Integer.parseInt(command.get("partition")));
        List<List<Object>> records = new ArrayList<>();
        try (var consumer = consumer(command, Map.of())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, Long.parseLong(command.get("from")));
            // Before the first fetch response, `currentLag` would request the end offset separately.
            while (records.isEmpty() || consumer.currentLag(partition).orElse(-1) != 0) {
                consumer.poll(POLL).forEach(record -> records.add(List.of(record.offset(), label(record))));
            }
        } catch (KafkaException error) {
            report("scan_failed", "error", error);
            return;
        }
        report("scanned", "records", records);
    }

    private void share(Map<String, String> command) {
        Map<String, Object> settings = settings(command);
        settings.put("group.id", command.get("group"));
        var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        closeClient = () -> consumer.close(Duration.ZERO);
        consumer.setAcknowledgementCommitCallback((_, error) -> {
            if (error != null) {
                warn(error);
            }
        });
        consumer.subscribe(List.of(command.get("topic")));
        while (true) {
            try {
                // By default, a poll accepts the records of the previous poll.
                for (var record : consumer.poll(POLL)) {
                    report("record", "partition", record.partition(), "offset", record.offset(), "value", label(record),
                        "deliveries", record.deliveryCount().orElseThrow());
                }
            } catch (RetriableException error) {
                warn(error);
            }
        }
    }

    /** Returns the text before the second colon of a record's value. */
    private static String label(ConsumerRecord<String, String> record) {
        int end = record.value().indexOf(':', record.value().indexOf(':') + 1);
        return end < 0 ? record.value() : record.value().substring(0, end);
    }

    private static String padding() {
        byte[] alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789".getBytes();
        byte[] block = new byte[1 << 20];
        SplittableRandom random = new SplittableRandom(0);
        for (int index = 0; index < block.length; index++) {
            block[index] = alphabet[random.nextInt(alphabet.length)];
        }
        return new String(block);
    }

    private void warn(Exception error) {
        report("warning", "error", error);
    }

    /** Prints an event. In `fields`, names and values alternate. */
    private void report(String event, Object... fields) {
        StringBuilder line = new StringBuilder("{\"event\":" + json(event) + ",\"id\":" + json(id));
        for (int index = 0; index < fields.length; index += 2) {
            line.append(',').append(json(fields[index])).append(':').append(json(fields[index + 1]));
        }
        synchronized (Actors.class) {
            System.out.println(line.append('}'));
        }
    }

    private static String json(Object value) {
        return switch (value) {
            case String text -> "\"" + new String(JsonStringEncoder.getInstance().quoteAsString(text)) + "\"";
            case List<?> list -> list.stream().map(Actors::json).collect(Collectors.joining(",", "[", "]"));
            case Throwable error -> json(Stream.iterate(error, Objects::nonNull, Throwable::getCause)
                .map(Throwable::toString).collect(Collectors.joining("; caused by ")));
            default -> value.toString();
        };
    }
}
