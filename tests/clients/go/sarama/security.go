package main

import (
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	. "chronik/clients/speech"
)

// Returns the configuration with the TLS and SASL settings that the arguments specify, if any.
func secured(arguments Arguments) *sarama.Config {
	config := configuration()
	config.Net.TLS.Config = arguments.TLS()
	config.Net.TLS.Enable = config.Net.TLS.Config != nil
	if arguments["sasl.mechanism"] == "" {
		return config
	}
	// Short waits: sarama tries a failed authentication four times, and a consumer closes only after its last fetch.
	config.Metadata.Retry.Backoff, config.Consumer.MaxWaitTime = 20*time.Millisecond, 100*time.Millisecond
	sasl := &config.Net.SASL
	sasl.Enable, sasl.Mechanism = true, sarama.SASLMechanism(arguments["sasl.mechanism"])
	sasl.User, sasl.Password = arguments["sasl.username"], arguments["sasl.password"]
	sasl.TokenProvider = token(arguments["token"])
	sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		if sasl.Mechanism == sarama.SASLTypeSCRAMSHA512 {
			return &conversation{hash: scram.SHA512}
		}
		return &conversation{hash: scram.SHA256}
	}
	return config
}

type token string

func (text token) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(text)}, nil
}

// Implements the SCRAM exchange, which sarama delegates to another library.
type conversation struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (steps *conversation) Begin(user, password, authorizationID string) error {
	client, err := steps.hash.NewClient(user, password, authorizationID)
	if err == nil {
		steps.ClientConversation = client.NewConversation()
	}
	return err
}
