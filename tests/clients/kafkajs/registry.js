// Test driver for @kafkajs/confluent-schema-registry. tests/registry/test_other_languages.py checks its events.
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const report = (event, fields) => console.log(JSON.stringify({ event, ...fields }));

/** Registers an order that refers to the subject "customer", writes one record, and decodes it with an empty cache. */
async function produce({ url, bootstrap, topic, format, customer, order, reference, value }) {
  const registry = new SchemaRegistry({ host: url });
  await registry.register({ type: format, schema: customer }, { subject: "customer" });
  const references = [{ name: reference, subject: "customer", version: 1 }];
  const { id } = await registry.register({ type: format, schema: order, references }, { subject: `${topic}-value` });
  const encoded = await registry.encode(id, JSON.parse(value));

  const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.NOTHING, connectionTimeout: 30000 });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic, messages: [{ value: encoded }] });
  await producer.disconnect();
  report("decoded", { value: await new SchemaRegistry({ host: url }).decode(encoded) });
}

/** Registers two versions and attempts a breaking one. The client sets the level of a new subject to BACKWARD. */
async function evolve({ url, subject, format, first, compatible, breaking }) {
  const registry = new SchemaRegistry({ host: url });
  const register = (schema) => registry.register({ type: format, schema }, { subject });
  for (const schema of [first, compatible]) {
    report("registered", { id: (await register(schema)).id });
  }
  await register(breaking).catch((error) => report("rejected", { status: error.status }));
  report("found", {
    first: await registry.getRegistryIdBySchema(subject, { type: format, schema: first }),
    latest: await registry.getLatestSchemaId(subject),
  });
}

const [job, ...pairs] = process.argv.slice(2);
const options = Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/s, 2)));
({ produce, evolve })[job](options).catch((error) => {
  console.error(error);
  process.exit(1);
});
