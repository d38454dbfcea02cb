package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/load"
	"github.com/runlog/runlog/event"
)

// connection has the flags of every command that talks to a cluster.
type connection struct {
	Server []string `help:"URLs of one or more nodes. Default: those in the access file, or the three nodes of runlog dev." type:"node" placeholder:"URL"`
	credentialFile
}

// credentialFile has the flag for commands that need a credential.
type credentialFile struct {
	Access string `help:"File with the addresses, the CA and the key of a secure cluster, such as operator.json. It can also contain only a key or a ticket." placeholder:"FILE"`
}

// read returns the content of the file, or nil if the flag is not set.
func (f *credentialFile) read() (*client.Access, error) {
	if f.Access == "" {
		return nil, nil
	}
	a, err := client.ReadAccess(f.Access)
	if err != nil {
		return nil, usageError("--access: " + err.Error())
	}
	return a, nil
}

// trustIn returns the TLS configuration for a server, or nil if its URL is plain HTTP. Without a CA in the access file, the
// system must trust the server's certificate.
func trustIn(access *client.Access, server string) (*tls.Config, error) {
	switch {
	case !strings.HasPrefix(server, "https:"):
		return nil, nil
	case access.CA == "":
		return &tls.Config{MinVersion: tls.VersionTLS12}, nil
	}
	return client.TrustCA(access.CA)
}

// noServers is the error of an access file that does not say where the cluster is.
const noServers = "--access: the file names no servers: add --server URL"

func (c *connection) client() (*client.Client, error) { return c.patient(0) }

// patient returns a client that retries for d. 0 means the client's default.
func (c *connection) patient(d time.Duration) (*client.Client, error) {
	access, err := c.read()
	if err != nil {
		return nil, err
	}
	if len(c.Server) == 0 && access != nil {
		c.Server = access.Servers
	}
	if len(c.Server) == 0 {
		if access != nil { // the nodes of runlog dev need no credential, and whoever listens there must not get one
			return nil, usageError(noServers)
		}
		c.Server = devServers
	}
	cl, err := client.New(client.Config{Servers: c.Server, Access: access, RetryFor: d})
	if err != nil {
		return nil, usageError(err.Error())
	}
	if access != nil { // measurements have connections of their own
		trust, err := trustIn(access, c.Server[0])
		if err != nil {
			return nil, err
		}
		load.Secure(trust, strings.TrimSpace(access.Key+access.Ticket))
	}
	return cl, nil
}

// distrust returns what to do if a node and this program do not trust each other, or "" if err has another cause.
func distrust(err error) string {
	var problem *client.Problem
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "name the access file of this cluster with --access or RUNLOG_ACCESS. It has the CA. If the CA was replaced, copy \"ca\" from the new operator.json into your access file"
	case errors.As(err, new(x509.HostnameError)):
		return "use an address that the certificate has, or add this one: runlog secure pki --node ID=HOST,HOST"
	case errors.As(err, &problem) && problem.Code == "unauthenticated":
		return "name a file with a valid key or ticket with --access or RUNLOG_ACCESS"
	}
	return ""
}

// view has the flags of commands that read a run at an offset.
type view struct {
	At           *uint64 `help:"Include only the events before this offset." placeholder:"OFFSET"`
	Linearizable bool    `help:"Include everything that was acknowledged before this read."`
}

func (v *view) view() client.View {
	r := client.View{Read: client.Read{Linearizable: v.Linearizable}}
	if v.At != nil {
		at := event.Offset(*v.At)
		r.At = &at
	}
	return r
}
