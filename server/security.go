package server

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/server/secure"
)

// Security says who can use a node. The zero value allows everybody, and only on loopback addresses.
type Security struct {
	// Folder turns on TLS and access control. It has the node's certificate, the CAs of the other nodes, and the public root
	// keys. [secure.Open] reads it. [Run] reads it again when its files change.
	Folder *secure.Folder
	// Transition also accepts connections without TLS and requests without a credential, while the cluster becomes secure.
	Transition bool
	// PlainHTTP serves HTTP without TLS, for a proxy that provides TLS. Credentials are still required.
	PlainHTTP bool
	// Insecure allows addresses that other machines can reach without a Folder.
	Insecure bool
}

// securedMark is an empty file in the data directory of a node that requires credentials. Without this file, an operator who
// forgets Security.Folder once would open all data of the node to everybody.
const securedMark = "secured"

// ErrWasSecure is the error of a secure node that is started without a Folder.
var ErrWasSecure = errors.New("this node was secure")

// CheckDir returns [ErrWasSecure] if the data in dir would be opened by mistake.
func (s Security) CheckDir(dir string) error {
	if s.Folder != nil {
		return nil
	}
	_, err := os.Lstat(filepath.Join(dir, securedMark))
	switch {
	case err == nil:
		return ErrWasSecure
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// MarkSecure records in a data directory that its data is of a secure cluster. A node without a Folder then rejects it.
func MarkSecure(dir string) error { return durable.WriteFile(filepath.Join(dir, securedMark), nil) }

// required reports whether every request needs a credential. It returns nil in transition, when the nodes can differ.
func (s Security) required() *bool {
	if s.Folder != nil && s.Transition {
		return nil
	}
	return new(s.Folder != nil)
}

// markDir writes the file [securedMark] when the node requires credentials. A start in transition removes the file, so that is
// the way to make a secure node open again on purpose.
func (s Security) markDir(dir string) error {
	path := filepath.Join(dir, securedMark)
	_, err := os.Lstat(path)
	switch marked := err == nil; {
	case !marked && !errors.Is(err, fs.ErrNotExist):
		return err
	case s.Folder != nil && !s.Transition && !marked:
		return MarkSecure(dir)
	case s.Transition && marked:
		return os.Remove(path)
	}
	return nil
}

// nodeOf returns the id of the node whose certificate the client of a request showed, or "".
func (s Security) nodeOf(r *http.Request) string {
	// The CAs can have changed since the connection was opened. Covers fails if they no longer accept its certificate.
	if r.TLS == nil || s.Folder.Covers(*r.TLS) != nil {
		return ""
	}
	return s.Folder.NodeOf(*r.TLS)
}

// Between says how the connections to other nodes are protected.
func (s Security) Between() raftlog.Security {
	if s.Folder == nil {
		return raftlog.Security{}
	}
	return raftlog.Security{Certificates: s.Folder, Transition: s.Transition}
}

// withTLS adds TLS to the listener for clients, if the node uses it.
func (s Security) withTLS(l net.Listener) net.Listener {
	if s.Folder == nil || s.PlainHTTP {
		return l
	}
	// Greeted is the limit of connections whose TLS handshake has not ended.
	return s.Folder.Listen(l, s.Transition, openfiles.Own().Greeted)
}

// Trust returns the TLS configuration with which this node asks a cluster to add it. It shows the node's certificate. Without a
// Folder the result is nil, which means Go's default. A proxy in front of the cluster can have a certificate of another CA, which
// is then in the access file.
func (s Security) Trust(access *client.Access) (*tls.Config, error) {
	if s.Folder == nil {
		return nil, nil
	}
	cas := s.Folder.CA()
	if access != nil {
		cas += "\n" + access.CA
	}
	conf, err := client.TrustCA(cas)
	if err != nil {
		return nil, err
	}
	conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		own := s.Folder.Certificate()
		return &own, nil
	}
	return conf, nil
}

// expiries is the metric of when the certificates expire.
type expiries struct{ folder *secure.Folder }

var expiryHelp = prometheus.NewDesc("runlog_certificate_expires_timestamp_seconds",
	"When the first certificate of a file expires.", []string{"file"}, nil)

// Describe implements prometheus.Collector.
func (e expiries) Describe(to chan<- *prometheus.Desc) { to <- expiryHelp }

// Collect implements prometheus.Collector.
func (e expiries) Collect(to chan<- prometheus.Metric) {
	for file, at := range e.folder.Expires() {
		to <- prometheus.MustNewConstMetric(expiryHelp, prometheus.GaugeValue, float64(at.Unix()), file)
	}
}
