package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/event"
)

// Connection has the flags of every command that talks to a cluster.
type Connection struct {
	Server []string `help:"URLs of one or more nodes. Default: those in the access file, or the three nodes of runlog dev." type:"node" placeholder:"URL"`
	CredentialFile
}

// CredentialFile has the flag for commands that need a credential.
type CredentialFile struct {
	Access string `help:"File with the addresses, the CA and the key of a secure cluster, such as operator.json. It can also contain only a key or a ticket." placeholder:"FILE"`
}

// ReadAccess returns the content of the file, or nil if the flag is not set.
func (f *CredentialFile) ReadAccess() (*client.Access, error) {
	if f.Access == "" {
		return nil, nil
	}
	a, err := client.ReadAccess(f.Access)
	if err != nil {
		return nil, UsageError("--access: " + err.Error())
	}
	return a, nil
}

// NoServers is the error of an access file that does not say where the cluster is.
const NoServers = "--access: the file names no servers: add --server URL"

// Latest is the option for a read that must include all committed writes. A command reads with it what it is going to change,
// because a node that is cut off would otherwise return an incomplete result.
var Latest = client.Read{Linearizable: true}

// Connect returns a client that begins at a node that is up to date. If it finds only others, it warns.
func (c *Connection) Connect(ctx context.Context, t *Terminal) (*client.Client, error) {
	return c.ConnectWithRetries(ctx, t, 0)
}

// ConnectToOne is like [Connection.Connect] for a command about the whole cluster. It fails if the given addresses belong to
// different clusters, because the command would succeed and miss one of them.
func (c *Connection) ConnectToOne(ctx context.Context, t *Terminal) (*client.Client, error) {
	cl, err := c.Connect(ctx, t)
	// One address cannot belong to two clusters, and the default addresses of runlog dev are not checked.
	if err == nil && len(c.Server) > 1 && !slices.Equal(c.Server, DevServers) {
		err = census.RequireOne(ctx, cl)
	}
	return cl, err
}

// ConnectWithRetries is like [Connection.Connect], but the client retries for d.
func (c *Connection) ConnectWithRetries(ctx context.Context, t *Terminal, d time.Duration) (*client.Client, error) {
	cl, err := c.RetryingClient(d)
	if err != nil {
		return nil, err
	}
	if err := cl.PreferCurrentNode(ctx); err != nil {
		fmt.Fprintf(t.Err, "warning: results can be out of date, and changes can fail. %s\n", OneLine(err.Error()))
	}
	return cl, nil
}

// Client returns a client for the cluster. It sets c.Server to the addresses that the client uses.
func (c *Connection) Client() (*client.Client, error) { return c.RetryingClient(0) }

// RetryingClient returns a client that retries for d. 0 means the client's default.
func (c *Connection) RetryingClient(d time.Duration) (*client.Client, error) {
	access, err := c.ReadAccess()
	if err != nil {
		return nil, err
	}
	if len(c.Server) == 0 && access != nil {
		c.Server = access.Servers
	}
	if len(c.Server) == 0 {
		if access != nil { // the nodes of runlog dev need no credential, and whoever listens there must not get one
			return nil, UsageError(NoServers)
		}
		c.Server = DevServers
	}
	c.Server = PreferTLS(c.Server, access)
	cl, err := client.New(client.Config{Servers: c.Server, Access: access, RetryFor: d, MinLevel: event.LevelFloor})
	if err != nil {
		return nil, UsageError(err.Error())
	}
	return cl, nil
}

// TrustAdvice returns what to do if a node and this program do not trust each other, or "" if err has another cause.
func TrustAdvice(err error) string {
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

// WebUIURL returns the address of a node's web UI, or of one run in it.
func WebUIURL(server string, run ...event.RunID) string {
	var link strings.Builder
	link.WriteString(strings.TrimSuffix(server, "/") + "/ui")
	for _, id := range run {
		link.WriteString("/runs/" + url.PathEscape(string(id)))
	}
	return link.String()
}

// DevServers are the nodes of runlog dev with its default ports.
var DevServers = []string{"http://127.0.0.1:4437", "http://127.0.0.1:4438", "http://127.0.0.1:4439"}
