// Test driver for franz-go's Schema Registry client. tests/registry/test_other_languages.py checks its events.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	. "chronik/clients/speech"
)

var ctx = context.Background()

func main() {
	Run(map[string]func(Arguments){"evolve": evolve, "produce": produce, "import": importSchema})
}

func must[T any](value T, err error) T {
	Must(err)
	return value
}

func registry(arguments Arguments) *sr.Client {
	return must(sr.NewClient(sr.URLs(arguments["url"]), sr.HTTPClient(&http.Client{Timeout: time.Minute})))
}

func schema(arguments Arguments, name string) sr.Schema {
	parsed := sr.Schema{Schema: arguments[name]}
	Must(parsed.Type.UnmarshalText([]byte(arguments["format"])))
	return parsed
}

func errorCode(err error) int {
	if response, ok := errors.AsType[*sr.ResponseError](err); ok {
		return response.ErrorCode
	}
	Must(err)
	return 0
}

func evolve(arguments Arguments) {
	client, subject := registry(arguments), arguments["subject"]
	for _, name := range []string{"first", "compatible"} {
		created := must(client.CreateSchema(ctx, subject, schema(arguments, name)))
		Say("registered", Event{"id": created.ID, "version": created.Version})
	}
	breaking := schema(arguments, "breaking")
	check := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, -1, breaking))
	_, err := client.CreateSchema(ctx, subject, breaking)
	Say("rejected", Event{"compatible": check.Is, "code": errorCode(err)})

	// The text that the registry returns must identify the same version.
	found := must(client.LookupSchema(ctx, subject, must(client.SchemaByID(ctx, 1))))
	Say("found", Event{"id": found.ID, "version": found.Version})

	Must(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, subject)[0].Err)
	level := client.Compatibility(ctx, subject)[0]
	Must(level.Err)
	forced := must(client.CreateSchema(ctx, subject, breaking))
	Say("forced", Event{"level": level.Level.String(), "id": forced.ID})

	versions := must(client.DeleteSubject(ctx, subject, sr.SoftDelete))
	must(client.DeleteSubject(ctx, subject, sr.HardDelete))
	_, err = client.SchemaByID(ctx, 1)
	Say("deleted", Event{"versions": versions, "code": errorCode(err)})
}

// produce writes one order as JSON, with a schema that refers to the subject "customer".
func produce(arguments Arguments) {
	client, topic := registry(arguments), arguments["topic"]
	customer := must(client.CreateSchema(ctx, "customer", schema(arguments, "customer")))
	order := schema(arguments, "order")
	order.References = []sr.SchemaReference{{Name: arguments["reference"], Subject: "customer", Version: customer.Version}}
	created := must(client.CreateSchema(ctx, topic+"-value", order))

	var serde sr.Serde
	serde.Register(created.ID, json.RawMessage{}, sr.EncodeFn(json.Marshal))
	producer := must(kgo.NewClient(kgo.SeedBrokers(arguments.List("bootstrap")...)))
	defer producer.Close()
	record := &kgo.Record{Topic: topic, Value: serde.MustEncode(json.RawMessage(arguments["value"]))}
	Must(producer.ProduceSync(ctx, record).FirstErr())

	for _, referrer := range must(client.SchemaReferences(ctx, "customer", customer.Version)) {
		Say("referrer", Event{"subject": referrer.Subject})
	}
}

// importSchema registers a schema with a given id and version, in a context.
func importSchema(arguments Arguments) {
	client, subject := registry(arguments), arguments["subject"]
	Must(client.SetMode(ctx, sr.ModeImport, subject)[0].Err)
	must(client.RegisterSchema(ctx, subject, schema(arguments, "schema"), arguments.Number("id"), arguments.Number("version")))
	Must(client.ResetMode(ctx, subject)[0].Err)
	latest := must(client.SchemaByVersion(ctx, subject, -1))
	Say("imported", Event{"id": latest.ID, "version": latest.Version, "contexts": must(client.Contexts(ctx))})
}
