package main

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	. "chronik/clients/speech"
)

// Returns the TLS and SASL options that the arguments specify, if any.
func security(arguments Arguments) (options []kgo.Opt) {
	if config := arguments.TLS(); config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	user, password := arguments["sasl.username"], arguments["sasl.password"]
	for _, mechanism := range []sasl.Mechanism{
		plain.Auth{User: user, Pass: password}.AsMechanism(),
		scram.Auth{User: user, Pass: password}.AsSha256Mechanism(),
		scram.Auth{User: user, Pass: password}.AsSha512Mechanism(),
		oauth.Auth{Token: arguments["token"]}.AsMechanism(),
	} {
		if mechanism.Name() == arguments["sasl.mechanism"] {
			options = append(options, kgo.SASL(mechanism))
		}
	}
	return options
}
