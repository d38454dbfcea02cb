package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"
)

// The TLS configurations of a node: for HTTPS, and for both ends of the connections between nodes. They come from the node's
// [Folder], which holds its certificates and the cluster's CAs, and reloads them when their files change. The CAs "cover" a
// certificate if it is valid and one of them has signed it.

// HTTPS returns the configuration of the HTTPS server. Each new connection uses the files of that moment.
//
// The server asks for a certificate, so that a node can show who it is when it joins. Clients without one are welcome.
func (f *Folder) HTTPS() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			files := f.files.Load()
			return &tls.Config{
				MinVersion:   tls.VersionTLS12,
				NextProtos:   []string{"h2", "http/1.1"},
				Certificates: []tls.Certificate{files.http},
				ClientAuth:   tls.VerifyClientCertIfGiven,
				ClientCAs:    files.cas,
				// A resumed connection would keep a certificate that the CAs do not cover any more.
				SessionTicketsDisabled: true,
			}, nil
		},
	}
}

// Certificate returns this node's certificate. With it, the node shows who it is when it joins a cluster over HTTPS.
func (f *Folder) Certificate() tls.Certificate { return f.files.Load().node }

// CA returns the CAs of the cluster in PEM form.
func (f *Folder) CA() string { return f.files.Load().ca }

// NodeServer returns the configuration for a connection that another node opened.
func (f *Folder) NodeServer() *tls.Config {
	files := f.files.Load()
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{files.node},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              files.cas,
		VerifyConnection:       func(c tls.ConnectionState) error { return files.checkNode(c, x509.ExtKeyUsageClientAuth) },
		SessionTicketsDisabled: true,
		// Large TLS records need fewer system calls, and no user waits for the first byte.
		DynamicRecordSizingDisabled: true,
	}
}

// NodeClient returns the configuration for a connection to another node. The other node must have a certificate of the CAs
// that names a node. The address does not matter, because it can change (docs/adr/0080-node-certificates.md).
func (f *Folder) NodeClient() *tls.Config {
	files := f.files.Load()
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		Certificates:       []tls.Certificate{files.node},
		InsecureSkipVerify: true, // only the check of the address; VerifyConnection checks everything else
		VerifyConnection:   func(c tls.ConnectionState) error { return files.checkNode(c, x509.ExtKeyUsageServerAuth) },

		DynamicRecordSizingDisabled: true,
	}
}

// Covers returns an error if the CAs do not cover the certificate of an open connection any more.
func (f *Folder) Covers(c tls.ConnectionState) error {
	return f.files.Load().checkNode(c, x509.ExtKeyUsageAny)
}

// checkNode returns an error unless the other end showed a certificate of the CAs that names a node.
func (f *Files) checkNode(c tls.ConnectionState, usage x509.ExtKeyUsage) error {
	if len(c.PeerCertificates) == 0 {
		return errors.New("the other end has shown no certificate")
	}
	if NodeID(c.PeerCertificates[0]) == "" {
		return errors.New("the certificate names no node")
	}
	return f.verifyChain(c.PeerCertificates[0], c.PeerCertificates[1:], usage, time.Now())
}

// NodeOf returns the id of the node at the other end of a checked connection.
func (f *Folder) NodeOf(c tls.ConnectionState) string { return NodeID(c.PeerCertificates[0]) }
