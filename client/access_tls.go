package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
)

// TrustCA returns a configuration for [Config.TLS] that accepts servers with a certificate of these CAs (certificate
// authorities), in addition to those that the system trusts. ca has one or more certificates in PEM form, as in ca.crt and in
// the field "ca" of operator.json.
func TrustCA(ca string) (*tls.Config, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool() // this system has no list of CAs
	}
	if !roots.AppendCertsFromPEM([]byte(ca)) {
		return nil, errors.New("client: the CA is not a certificate in PEM form")
	}
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, nil
}
