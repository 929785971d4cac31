// The job `actors`, which tests/clients/ACTORS.md defines.

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	. "chronik/clients/speech"
)

const maxQueuedCommands = 1 << 16

var padding = sync.OnceValue(func() []byte {
	const alphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	random, block := rand.New(rand.NewPCG(0, 0)), make([]byte, 1<<20)
	for index := range block {
		block[index] = alphabet[random.IntN(len(alphabet))]
	}
	return block
})

// An actor is a producer or a consumer. A command that returns an error kills it.
type actor struct {
	id     string
	client *kgo.Client
}

var actorCommands = map[string]func(*actor, Arguments) error{
	"producer": (*actor).producer, "send": (*actor).send, "begin": (*actor).begin, "end": (*actor).end,
	"member": (*actor).member, "scan": (*actor).scan, "share": (*actor).share,
}

func actors(Arguments) {
	padding()
	queues := map[string]chan Arguments{}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		command := Arguments{}
		for word := range strings.FieldsSeq("name=" + input.Text()) {
			key, value, _ := strings.Cut(word, "=")
			command[key] = value
		}
		id := command["id"]
		if queues[id] == nil {
			queues[id] = make(chan Arguments, maxQueuedCommands)
			go (&actor{id: id}).run(queues[id])
		}
		queues[id] <- command
	}
}

func (a *actor) run(commands <-chan Arguments) {
	for command := range commands {
		if err := actorCommands[command["name"]](a, command); err != nil {
			a.report("died", Event{"error": err.Error()})
			break
		}
	}
	if a.client != nil {
		go a.client.CloseAllowingRebalance()
	}
	for range commands {
	}
}

func (a *actor) report(name string, event Event) {
	event["id"] = a.id
	Say(name, event)
}

func (a *actor) warn(err error) {
	if err != nil {
		a.report("warning", Event{"error": err.Error()})
	}
}

func (a *actor) connect(command Arguments, options ...kgo.Opt) (err error) {
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, func() string { return a.id + " " })
	options = append(options, kgo.SeedBrokers(command.List("bootstrap")...), kgo.ClientID(a.id), kgo.WithLogger(logger))
	a.client, err = kgo.NewClient(options...)
	return err
}

func (a *actor) producer(command Arguments) error {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner())}
	switch command["kind"] {
	case "plain":
		options = append(options, kgo.DisableIdempotentWrite())
	case "transactional":
		options = append(options, kgo.TransactionalID(a.id))
	}
	if err := a.connect(command, options...); err != nil {
		return err
	}
	for command["kind"] == "transactional" {
		_, _, err := a.client.ProducerID(context.Background())
		if err == nil {
			break
		}
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			return err
		}
		a.warn(err)
	}
	a.report("ready", Event{"acks": -1})
	return nil
}

func (a *actor) send(command Arguments) error {
	first, size := command.Number("first"), command.Number("bytes")
	for number := first; number < first+command.Number("count"); number++ {
		value := fmt.Appendf(nil, "%s:%d:", a.id, number)
		for len(value) < size {
			value = append(value, padding()[:min(len(padding()), size-len(value))]...)
		}
		record := &kgo.Record{Topic: command["topic"], Partition: int32(command.Number("partition")), Value: value}
		a.client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			if err != nil {
				a.report("failed", Event{"number": number, "error": err.Error()})
			} else {
				a.report("delivered", Event{"number": number, "offset": record.Offset})
			}
		})
	}
	return nil
}

func (a *actor) begin(Arguments) error {
	return a.client.BeginTransaction()
}

// The documentation of EndTransaction and BeginTransaction specifies the reaction to each error.
func (a *actor) end(command Arguments) error {
	if err := a.client.Flush(context.Background()); err != nil {
		return err
	}
	commit := command["commit"] == "true"
	for {
		err := a.client.EndTransaction(context.Background(), kgo.TransactionEndTry(commit))
		switch {
		case err == nil:
			a.report("ended", Event{"committed": commit})
			return nil
		case errors.Is(err, kerr.OperationNotAttempted), errors.Is(err, kerr.TransactionAbortable):
			commit = false
		case errors.Is(err, kerr.InvalidProducerIDMapping), errors.Is(err, kerr.UnknownProducerID):
			// The next BeginTransaction recovers the producer id, or fails.
			a.warn(err)
			a.report("ended", Event{"committed": false})
			return nil
		case !errors.Is(err, kerr.UnknownServerError):
			return err
		}
		a.warn(err)
	}
}

func consumerOptions(command Arguments) []kgo.Opt {
	return []kgo.Opt{
		kgo.Rack(command["rack"]), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
	}
}

// The client continues after the errors of a poll, so they are warnings.
func (a *actor) poll() []*kgo.Record {
	fetches := a.client.PollFetches(context.Background())
	fetches.EachError(func(_ string, _ int32, err error) { a.warn(err) })
	return fetches.Records()
}

func (a *actor) member(command Arguments) error {
	assigned := map[int32]bool{} // the library never calls the listeners concurrently
	listener := func(isAssigned bool) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			for _, partition := range topics[command["topic"]] {
				if isAssigned {
					assigned[partition] = true
				} else {
					delete(assigned, partition)
				}
			}
			a.report("assigned", Event{"partitions": append([]int32{}, slices.Sorted(maps.Keys(assigned))...)})
		}
	}
	// Without BlockRebalanceOnPoll, a member could commit a partition that it no longer owns.
	options := append(consumerOptions(command), kgo.ConsumerGroup(command["group"]), kgo.ConsumeTopics(command["topic"]),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(listener(true)), kgo.OnPartitionsRevoked(listener(false)), kgo.OnPartitionsLost(listener(false)))
	if command["protocol"] == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	if err := a.connect(command, options...); err != nil {
		return err
	}
	for {
		records, offsets := a.poll(), map[int32]int64{}
		for _, record := range records {
			a.report("record", Event{"partition": record.Partition, "offset": record.Offset, "value": label(record)})
			offsets[record.Partition] = record.Offset + 1
		}
		if len(records) > 0 {
			if err := a.client.CommitRecords(context.Background(), records...); err != nil {
				a.warn(err)
			} else {
				for partition, offset := range offsets {
					a.report("committed", Event{"partition": partition, "offset": offset})
				}
			}
		}
		a.client.AllowRebalance()
	}
}

func (a *actor) scan(command Arguments) error {
	start := map[int32]kgo.Offset{int32(command.Number("partition")): kgo.NewOffset().At(int64(command.Number("from")))}
	partitions := kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{command["topic"]: start})
	if err := a.connect(command, append(consumerOptions(command), partitions)...); err != nil {
		return err
	}
	var records [][]any
	var err error
	for isAtEnd := false; !isAtEnd && err == nil; {
		fetches := a.client.PollFetches(context.Background())
		err = fetches.Err()
		fetches.EachPartition(func(partition kgo.FetchTopicPartition) {
			for _, record := range partition.Records {
				records = append(records, []any{record.Offset, label(record)})
				isAtEnd = record.Offset+1 >= partition.HighWatermark
			}
		})
	}
	a.client.Close()
	if err != nil {
		a.report("scan_failed", Event{"error": err.Error()})
	} else {
		a.report("scanned", Event{"records": records})
	}
	return nil
}

func (a *actor) share(command Arguments) error {
	onAcknowledged := kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { a.warn(results.Error()) })
	if err := a.connect(command, kgo.ShareGroup(command["group"]), kgo.ConsumeTopics(command["topic"]), onAcknowledged); err != nil {
		return err
	}
	for {
		for _, record := range a.poll() {
			a.report("record", Event{"partition": record.Partition, "offset": record.Offset, "value": label(record),
				"deliveries": record.DeliveryCount()})
			record.Ack(kgo.AckAccept)
		}
	}
}

// Returns the text before the second colon of a record's value.
func label(record *kgo.Record) string {
	parts := strings.SplitN(string(record.Value), ":", 3)
	return strings.Join(parts[:min(2, len(parts))], ":")
}
