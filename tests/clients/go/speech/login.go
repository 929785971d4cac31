package speech

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// Login builds the "login" job. For each topic, it loads a user's settings from a file, runs produce and read with
// them, and reports any failure.
func Login(produce, read func(Arguments)) func(Arguments) {
	try := func(user Arguments) {
		defer func() {
			if err := recover(); err != nil {
				Say("refused", Event{"error": fmt.Sprint(err)})
			}
		}()
		produce(user)
		read(user)
	}
	return func(arguments Arguments) {
		for _, topic := range arguments.List("topics") {
			user := Arguments{"bootstrap": arguments["bootstrap"], "topic": topic, "partitions": "1", "values": topic, "count": "1"}
			settings, err := os.ReadFile(filepath.Join(arguments["folder"], topic))
			Must(err)
			Must(json.Unmarshal(settings, &user))
			try(user)
		}
	}
}

// TLS returns the trusted CA and the client certificate as a TLS configuration, or nil for a plaintext connection.
func (arguments Arguments) TLS() *tls.Config {
	if arguments["ssl.ca.pem"] == "" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(arguments["ssl.ca.pem"]))
	if key := arguments["ssl.key.pem"]; key != "" {
		certificate, err := tls.X509KeyPair([]byte(arguments["ssl.certificate.pem"]), []byte(key))
		Must(err)
		config.Certificates = []tls.Certificate{certificate}
	}
	return config
}
