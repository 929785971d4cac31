// Runs kfake, franz-go's fake Kafka cluster, until standard input closes.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	brokers := flag.Int("brokers", 1, "the number of brokers")
	flag.Parse()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(*brokers), kfake.AllowAutoTopicCreation())
	if err != nil {
		fmt.Fprintln(os.Stderr, "kfake:", err)
		os.Exit(1)
	}
	defer cluster.Close()
	// The line that the start-up measurement waits for.
	fmt.Printf("ready address=%s\n", cluster.ListenAddrs()[0])
	io.Copy(io.Discard, os.Stdin)
}
