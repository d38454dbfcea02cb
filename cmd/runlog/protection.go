package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/access"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/secure"
)

// protection has the flags that say who can use a node.
type protection struct {
	// Secure is nil if the flag is not set. An empty name is an error, because a variable without a value must not turn
	// access control off.
	Secure      *string `help:"Use TLS and access control, with the certificates and keys in this folder. \"runlog secure pki\" creates it." placeholder:"DIR"`
	Transition  bool    `help:"With --secure: also accept connections without TLS and requests without a credential, while the cluster becomes secure."`
	PlainHTTP   bool    `name:"plain-http" help:"With --secure: serve HTTP without TLS, for a proxy that provides TLS. Credentials are still required."`
	MetricsAddr string  `name:"metrics-addr" help:"Also serve /metrics, /healthz and /readyz at this address, without TLS and to everybody." type:"word" placeholder:"HOST:PORT"`
	Insecure    bool    `help:"Allow requests from other machines without access control."`

	credentialFile // for --join through a proxy

	folder *secure.Folder  // nil: the node is not secure
	access *access.Checker // nil: everybody may do everything
}

// checkFlags returns an error for flags that contradict each other.
func (p *protection) checkFlags() error {
	switch {
	case p.Secure != nil && p.Insecure:
		return usageError("--secure and --insecure cannot be used together")
	case p.Secure == nil && (p.Transition || p.PlainHTTP):
		return usageError("--transition and --plain-http need --secure")
	}
	if p.MetricsAddr != "" {
		if err := address.Check(p.MetricsAddr); err != nil {
			return usageError("--metrics-addr " + err.Error())
		}
	}
	return nil
}

// open reads the folder of the node.
func (p *protection) open(id string, log *slog.Logger) (err error) {
	if p.Secure == nil {
		return nil
	}
	if p.folder, err = secure.Open(*p.Secure, id, log); err != nil {
		return fmt.Errorf("--secure: %w", err)
	}
	p.access = access.New(access.Config{Roots: p.folder, NodeOf: p.nodeOf, Transition: p.Transition, Logger: log})
	return nil
}

// nodeOf returns the id of the node whose certificate the client of a request showed, or "".
func (p *protection) nodeOf(r *http.Request) string {
	if r.TLS == nil || p.folder.Covers(*r.TLS) != nil {
		return ""
	}
	return p.folder.NodeOf(*r.TLS)
}

// between says how the connections to other nodes are protected.
func (p *protection) between() raftlog.Security {
	if p.folder == nil {
		return raftlog.Security{}
	}
	return raftlog.Security{Certificates: p.folder, Transition: p.Transition}
}

// listen listens for HTTP or HTTPS.
func (p *protection) listen(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil || p.folder == nil || p.PlainHTTP {
		return l, err
	}
	return p.folder.Listen(l, p.Transition, openfiles.Own().Greeted), nil
}

// trust returns the TLS configuration with which this node asks a cluster to add it. It shows the node's certificate. nil
// is the default. A proxy in front of the cluster can have a certificate of another CA, which is then in the access file.
func (p *protection) trust(access *client.Access) (*tls.Config, error) {
	if p.folder == nil {
		return nil, nil
	}
	cas := p.folder.CA()
	if access != nil {
		cas += "\n" + access.CA
	}
	conf, err := client.TrustCA(cas)
	if err != nil {
		return nil, err
	}
	conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		own := p.folder.Certificate()
		return &own, nil
	}
	return conf, nil
}

// expiryHelp is the text of the metric.
var expiryHelp = prometheus.NewDesc("runlog_certificate_expires_timestamp_seconds",
	"When the first certificate of a file expires.", []string{"file"}, nil)

// Describe implements prometheus.Collector.
func (p *protection) Describe(to chan<- *prometheus.Desc) { to <- expiryHelp }

// Collect implements prometheus.Collector.
func (p *protection) Collect(to chan<- prometheus.Metric) {
	if p.folder == nil {
		return
	}
	for file, at := range p.folder.Expires() {
		to <- prometheus.MustNewConstMetric(expiryHelp, prometheus.GaugeValue, float64(at.Unix()), file)
	}
}

// port is an HTTP server with its listener.
type port struct {
	*http.Server
	listener net.Listener
}

// ports opens the ports on which a node serves h: --http, and --metrics-addr if it is set.
func (c *serveCmd) ports(h http.Handler, log *slog.Logger) ([]port, error) {
	l, err := c.listen(c.HTTP)
	if err != nil {
		return nil, err
	}
	serve := gateway.NewServer
	if c.access != nil {
		serve = gateway.NewSecureServer
	}
	ports := []port{{serve(h, log, c.Origins...), gateway.Listener(l)}}
	if c.MetricsAddr != "" {
		open, err := net.Listen("tcp", c.MetricsAddr)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		ports = append(ports, port{gateway.NewServer(monitoring(h), log, c.Origins...), open})
	}
	return ports, nil
}

// monitoring serves only what monitoring needs.
func monitoring(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.EscapedPath() {
		case "/metrics", "/healthz", "/readyz":
			h.ServeHTTP(w, r.WithContext(access.Unchecked(r.Context())))
		default:
			http.NotFound(w, r)
		}
	})
}
