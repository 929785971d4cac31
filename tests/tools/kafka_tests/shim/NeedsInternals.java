package shim;

/** A test used a part of Kafka's broker that has no stand-in. It is an Error so that retry loops do not swallow it. */
final class NeedsInternals extends Error {
    NeedsInternals(String part) {
        super(part);
    }
}
