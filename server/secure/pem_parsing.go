package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/internal/textfile"
)

// Parsing of certificates and keys in PEM form, and the URI with which a certificate names its node.

// nodeURI is the start of the URI that names a node in its certificate.
const nodeURI = "runlog:node:"

// NodeURI returns the URI that names a node in its certificate.
func NodeURI(id string) *url.URL {
	return &url.URL{Scheme: "runlog", Opaque: "node:" + url.PathEscape(id)}
}

// NodeID returns the id of the node that a certificate names, or "". The caller must know that a CA of the cluster signed the
// certificate.
func NodeID(c *x509.Certificate) string {
	for _, u := range c.URIs {
		if escaped, ok := strings.CutPrefix(u.String(), nodeURI); ok {
			if id, err := url.PathUnescape(escaped); err == nil {
				return id
			}
		}
	}
	return ""
}

// Certificates parses the certificates of a PEM file. A file without any is an error.
func Certificates(file []byte) ([]*x509.Certificate, error) {
	var list []*x509.Certificate
	rest := Text(file)
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w", len(list)+1, err)
		}
		list = append(list, c)
	}
	switch {
	case bytes.Contains(rest, []byte("-----BEGIN")):
		return nil, fmt.Errorf("certificate %d is cut off or damaged", len(list)+1)
	case len(list) == 0:
		return nil, errors.New("there is no certificate in PEM form")
	}
	return list, nil
}

// CheckKeyFile returns an error that names the cause if a file has no private key that a program can read by itself.
func CheckKeyFile(file []byte) error {
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED"):
			return errors.New("the private key is encrypted with a passphrase, and runlog cannot ask for one. Remove it: openssl pkey -in OLD -out NEW")
		case block.Type == "OPENSSH PRIVATE KEY":
			return errors.New("this is a key for SSH, not for TLS")
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			return nil
		}
	}
	switch {
	case bytes.Contains(file, []byte("PRIVATE KEY-----")):
		return errors.New("the private key is cut off or damaged")
	case bytes.Contains(file, []byte("CERTIFICATE-----")):
		return errors.New("there is a certificate, but no private key")
	}
	return errors.New("there is no private key in PEM form")
}

// certifies reports whether a certificate is for the private key in a PEM file.
func certifies(c *x509.Certificate, key []byte) bool {
	_, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}), key)
	return err == nil
}

// Text returns a text file as UTF-8 without a byte-order mark. Some editors and shells write other forms.
func Text(file []byte) []byte {
	text, _ := io.ReadAll(textfile.NewReader(bytes.NewReader(file))) // it reads from memory
	return text
}

// chain returns the parsed certificates of a pair. The pair was parsed before, so there is no error.
func chain(pair tls.Certificate) []*x509.Certificate {
	list := make([]*x509.Certificate, 0, len(pair.Certificate))
	for _, der := range pair.Certificate {
		if c, err := x509.ParseCertificate(der); err == nil {
			list = append(list, c)
		}
	}
	return list
}

// earliestExpiry returns the earliest time at which one of the certificates expires.
func earliestExpiry(list []*x509.Certificate) time.Time {
	return slices.MinFunc(list, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
}
