package doctor

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/bench"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/secure"
	"github.com/runlog/runlog/server"
)

// Examination collects findings about a node and its cluster.
type Examination struct {
	Report   Report
	Servers  []string       // URLs of nodes. If it is empty, Node sets it
	Access   *client.Access // nil: no credential
	Starting string         // the id of a node that is checked before its start, or ""
	trust    *tls.Config    // nil: from Access, or the default
}

// Node examines the machine and the data of a node, and greets the other members. unusable is why the node cannot use
// its folder of certificates, or nil. https says whether the node should serve TLS.
func (e *Examination) Node(ctx context.Context, c *server.Config, unusable error, https bool) {
	r := &e.Report
	OpenFiles(r, openfiles.Own().Limit)
	DataDir(r, c.Dir, c.ID, c.LogStore)
	Disk(r, c.Dir, diskspace.Marks{Low: c.DiskLowBytes, Full: c.DiskFullBytes}, bench.SyncTime)
	running := dirlock.Taken(c.Dir)
	if !running {
		Listen(r, "--http", c.HTTPAddr)
		Listen(r, "--raft", c.RaftAddr)
	}

	err := unusable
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
	known, silence := datadir.ReadCluster(c.Dir), Problem
	self := known.Members
	if len(known.Members) == 0 {
		known.Members, silence = server.RaftMembers(c.Bootstrap), Warning
	}
	mine := raftlog.Greeting{NodeID: c.ID, ClusterID: known.ClusterID, Version: c.Version}
	if id, err := datadir.Read(c.Dir); err == nil {
		mine.DirID = id.DirID
	}
	if len(c.Join) == 0 {
		Self(ctx, r, mine, self, c.AdvertiseRaft, running, raftlog.Meet(c.Security.Between()))
	}
	Peers(ctx, r, mine, known.Members, silence, raftlog.Meet(c.Security.Between()))

	if len(e.Servers) > 0 {
		return
	}
	scheme := "http://"
	if https {
		scheme = "https://"
	}
	if running {
		e.Servers = append(e.Servers, scheme+reachable(c.HTTPAddr))
	}
	for _, m := range c.Bootstrap {
		if m.ID != c.ID {
			e.Servers = append(e.Servers, scheme+m.HTTP)
		}
	}
	e.Servers = append(e.Servers, c.Join...)
}

// certifiedHost warns if clients will reject the node's certificate because it is for other addresses.
func certifiedHost(r *Report, c *server.Config) {
	host, _, err := net.SplitHostPort(c.AdvertiseHTTP)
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

// Cluster examines the cluster through the first node that answers, and then every node. silence is the level of the
// finding that none answers.
func (e *Examination) Cluster(ctx context.Context, silence Level) {
	if len(e.Servers) == 0 {
		return
	}
	e.Servers = cli.PreferTLS(e.Servers, e.Access)
	ownFolder := e.trust != nil
	if e.trust == nil && e.Access != nil && e.Access.CA != "" {
		var err error
		if e.trust, err = client.TrustCA(e.Access.CA); err != nil {
			e.Report.Findings = append(e.Report.Findings, Finding{
				Level: Problem, Subject: "--access", Text: err.Error(), Next: "create the file again: runlog secure pki",
			})
			return
		}
	}
	cl, err := client.New(client.Config{Servers: e.Servers, RetryFor: 3 * time.Second, TLS: e.trust, Access: e.Access})
	var cluster client.Cluster
	if err == nil {
		cluster, err = cl.Cluster(ctx)
	}
	if err != nil {
		next := cli.Distrust(err)
		var answer *client.Problem
		switch {
		case next != "" || !errors.As(err, &answer) || answer.Status >= 500:
		case answer.Code == "forbidden":
			next = "the nodes run, but this key may not see the cluster. Use a key with observe: runlog key create doctor --may observe -o doctor.json"
		default:
			next = "a server answers, but rejects the request. Check that this is the address of a node: curl -v " + e.Servers[0] + "/v1/cluster"
		}
		if ownFolder && errors.As(err, new(x509.UnknownAuthorityError)) {
			silence, next = Problem, "--secure must name a folder that belongs to the same cluster as those of the other nodes. Copy the right one to this node"
		}
		e.Report.Findings = append(e.Report.Findings, Finding{
			Level: silence, Subject: "cluster", Text: err.Error(),
			Next: cmp.Or(next, "start the nodes, or name one: runlog doctor --server URL. On this machine: runlog dev"),
		})
		return
	}
	Cluster(&e.Report, &cluster, e.Starting)
	if cluster.Leader != "" {
		askArchive(ctx, &e.Report, cl)
	}
	if cluster.Leader != "" && event.Level(cluster.Level) >= event.LevelJobs {
		askPauses(ctx, &e.Report, cl)
	}
	scheme, _, _ := strings.Cut(e.Servers[0], "://")
	urls := slices.Clone(e.Servers[:1])
	if len(cluster.Nodes) > 0 {
		urls = urls[:0]
	}
	for _, n := range cluster.Nodes {
		if n.Role != "unreachable" && n.HTTP != "" && !address.Any(n.HTTP) {
			urls = append(urls, scheme+"://"+n.HTTP)
		}
	}
	transport := &http.Transport{TLSClientConfig: e.trust, Proxy: http.ProxyFromEnvironment}
	defer transport.CloseIdleConnections()
	for _, url := range urls {
		Ready(ctx, &e.Report, &http.Client{Transport: transport}, url, outageLevel(&cluster, e.Starting))
		if cluster.Leader != "" {
			askNodeArchive(ctx, &e.Report, client.Config{Servers: []string{url}, RetryFor: time.Second, TLS: e.trust, Access: e.Access})
		}
	}
}

// reachable returns an address at which this machine reaches a listener on addr.
func reachable(addr string) string {
	if _, port, err := net.SplitHostPort(addr); err == nil && address.Any(addr) {
		return net.JoinHostPort("localhost", port)
	}
	return addr
}
