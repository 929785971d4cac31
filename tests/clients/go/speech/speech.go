// Package speech holds the code shared by the Go test drivers: arguments, JSON event output and the stop signal.
package speech

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
)

// Event holds the fields of an event other than its name.
type Event map[string]any

// Say prints an event as one line of JSON.
func Say(name string, event Event) {
	if event == nil {
		event = Event{}
	}
	event["event"] = name
	line, err := json.Marshal(event)
	Must(err)
	fmt.Println(string(line))
}

// Must panics if err is not nil.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}

// Arguments are the named arguments of a job.
type Arguments map[string]string

// Number parses an argument as an integer.
func (arguments Arguments) Number(name string) int {
	number, err := strconv.Atoi(arguments[name])
	Must(err)
	return number
}

// List splits a comma-separated argument.
func (arguments Arguments) List(name string) []string {
	return strings.Split(arguments[name], ",")
}

// Run runs the job that the command line names.
func Run(jobs map[string]func(Arguments)) {
	arguments := Arguments{}
	for _, argument := range os.Args[2:] {
		name, value, _ := strings.Cut(argument, "=")
		arguments[name] = value
	}
	jobs[os.Args[1]](arguments)
}

// UntilInputEnds returns a context that is cancelled when standard input closes, which signals a consumer to leave its
// group.
func UntilInputEnds() context.Context {
	ended, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return ended
}

// Transaction describes one transaction of the "transact" job: the prefix of its values and whether it commits.
type Transaction struct {
	Name string
	Kept bool
}

// Transactions lists the transactions that the "transact" job runs.
var Transactions = []Transaction{{"kept", true}, {"dropped", false}, {"last", true}}

// How returns "commit" or "abort".
func How(kept bool) string {
	if kept {
		return "commit"
	}
	return "abort"
}
