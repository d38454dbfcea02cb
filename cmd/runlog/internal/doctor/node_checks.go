package doctor

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/bench"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/server"
	"github.com/runlog/runlog/server/secure"
)

// Examination collects findings about a node and its cluster.
type Examination struct {
	Report   Report
	Servers  []string       // URLs of nodes. If it is empty, Node sets it
	Access   *client.Access // nil: no credential
	Starting string         // the id of a node that is checked before its start, or ""
	// Implied says that the servers are defaults, or come from a list that can be out of date. So some need not respond.
	Implied bool

	node       examinedNode // zero: no node was examined
	trust      *tls.Config  // nil: from Access, or the default
	misleading []string     // advertised URLs that lead this machine to another node
}

// Node examines the machine and the data of a node, and does a handshake with the other members. If e.Servers is empty, it also
// fills that list from the node's flags. folderErr is why the node cannot use its folder of certificates, or nil. https says
// whether the node should serve TLS.
func (e *Examination) Node(ctx context.Context, c *server.Config, folderErr error, https bool) {
	r := &e.Report
	OpenFiles(r, openfiles.Own().Limit)
	DataDir(r, c.Dir, c.ID, c.LogStore)
	Disk(r, c.Dir, diskspace.Marks{Low: c.DiskLowBytes, Full: c.DiskFullBytes}, bench.SyncTime)
	running := dirlock.Taken(c.Dir)
	if !running {
		Listen(r, "--http", c.HTTPAddr)
		Listen(r, "--raft", c.RaftAddr)
	}

	err := folderErr
	if err == nil {
		e.trust, err = c.Security.Trust(e.Access) // the node's certificate allows it to see the cluster
	}
	if err != nil {
		next := "copy this node's folder to it, and name the copy with --secure. \"runlog secure pki\" creates the folders"
		if strings.Contains(err.Error(), secure.FileHTTPCert) || strings.Contains(err.Error(), secure.FileHTTPKey) {
			next = "put your certificate and its key into " + secure.FileHTTPCert + " and " + secure.FileHTTPKey + ", or remove both files"
		}
		r.Findings = append(r.Findings, Finding{Level: Problem, Subject: "certificates", Text: err.Error(), Next: next})
	} else if c.Security.Folder != nil {
		Certificates(r, c.Security.Folder.Expires(), time.Now())
		certifiedHost(r, c)
	}
	e.membership(ctx, c, running)

	if len(e.Servers) > 0 {
		return
	}
	// The user has named no servers. Use this node if it runs, the other nodes of --bootstrap, and those of --join.
	e.Implied = true
	scheme := "http://"
	if https {
		scheme = "https://"
	}
	if running {
		e.Servers = append(e.Servers, scheme+reachable(c.HTTPAddr))
	}
	stored := datadir.ReadCluster(c.Dir).Members
	for _, m := range c.Bootstrap {
		// --bootstrap counts only at the first start. If the node has stored a list with several members since, leave out each
		// entry that this list does not have.
		outdated := len(stored) > 1 && !slices.Contains(stored, datadir.Member{ID: m.ID, Raft: m.Raft})
		if m.ID != c.ID && !outdated {
			e.Servers = append(e.Servers, scheme+m.HTTP)
		}
	}
	e.Servers = append(e.Servers, c.Join...)
}

// certifiedHost warns if clients will reject the node's certificate because it is for other addresses.
func certifiedHost(r *Report, c *server.Config) {
	host, _, err := net.SplitHostPort(c.AdvertiseHTTP)
	// Expires has an entry for each file with certificates. So own says that the operator has added a certificate for HTTPS.
	if _, own := c.Security.Folder.Expires()[secure.FileHTTPCert]; own || c.Security.PlainHTTP || err != nil || host == "" {
		return // a certificate of the operator can be for a name that only clients use
	}
	if err := c.Security.Folder.Certificate().Leaf.VerifyHostname(host); err != nil {
		r.Findings = append(r.Findings, Finding{
			Level: Warning, Subject: "certificates", Text: "clients cannot connect to " + host + ": " + err.Error(),
			Next: "runlog secure pki --node " + c.ID + "=" + c.AdvertiseHTTP + ", then copy the new folder to the node",
		})
	}
}

// reachable returns an address at which this machine reaches a listener on addr.
func reachable(addr string) string {
	if _, port, err := net.SplitHostPort(addr); err == nil && address.Any(addr) {
		return net.JoinHostPort("localhost", port)
	}
	return addr
}
