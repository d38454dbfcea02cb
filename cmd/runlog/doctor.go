package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/doctor"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/internal/openfiles"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/secure"
)

// doctorCmd checks this machine, the node of a configuration, and the cluster.
type doctorCmd struct {
	Server []string `help:"URLs of nodes. Default: those in the node's configuration or in the access file, or the three nodes of runlog dev." type:"node" placeholder:"URL"`
	credentialFile
	Output string `short:"o" enum:"text,json" default:"text" help:"text or json."`
}

// Run prints the findings. It fails if there is a problem.
func (c *doctorCmd) Run(ctx context.Context, t *terminal, all *commandLine) error {
	node, err := settingsOfNode(string(all.Config))
	if err != nil {
		return usageError(err.Error())
	}
	e := examination{servers: c.Server}
	if e.access, err = c.read(); err != nil {
		return err
	}
	if node == nil {
		doctor.OpenFiles(&e.report, openfiles.Own().Limit)
		if len(e.servers) == 0 && e.access != nil {
			e.servers = e.access.Servers
		}
		if len(e.servers) == 0 {
			if e.access != nil {
				return usageError(noServers)
			}
			e.servers = devServers
		}
	} else if err := e.node(ctx, node); err != nil {
		return err
	}
	e.cluster(ctx, doctor.Problem)
	if c.Output == "json" {
		err = printJSON(t.out, e.report)
	} else {
		e.report.Print(t.out, oneLine)
	}
	return errors.Join(err, e.result())
}

// devServers are the nodes of runlog dev with its default ports.
var devServers = []string{"http://127.0.0.1:4437", "http://127.0.0.1:4438", "http://127.0.0.1:4439"}

// settingsOfNode returns the flags of serve, as a configuration file and the environment set them. It returns nil if they
// describe no node.
func settingsOfNode(file string) (*serveCmd, error) {
	args := []string{"serve"}
	if file != "" {
		args = append(args, "--config", file)
	}
	var cl commandLine
	_, err := newParser(&cl).Parse(args)
	if err != nil && file == "" && (os.Getenv("RUNLOG_ID") == "" || os.Getenv("RUNLOG_DATA") == "") {
		return nil, nil
	}
	return &cl.Serve, err
}

// check examines the configuration, the machine and the other nodes instead of serving.
func (c *serveCmd) check(ctx context.Context, t *terminal) error {
	var e examination
	if err := e.node(ctx, c); err != nil {
		return err
	}
	e.cluster(ctx, doctor.Warning)
	e.report.Print(t.out, oneLine)
	return e.result()
}

// examination collects findings about a node and its cluster.
type examination struct {
	report  doctor.Report
	servers []string // URLs of nodes
	access  *client.Access
	trust   *tls.Config // nil: from access, or the default
}

// result returns errReported if there is a problem.
func (e *examination) result() error {
	if e.report.Count(doctor.Problem) > 0 {
		return errReported
	}
	return nil
}

// node examines the machine and the data of a node, and greets the other members. An error means that the flags are
// wrong.
func (e *examination) node(ctx context.Context, c *serveCmd) error {
	members, err := c.prepare(ctx)
	if err == nil && e.access == nil {
		e.access, err = c.read()
	}
	if err != nil {
		return err
	}
	r := &e.report
	doctor.OpenFiles(r, openfiles.Own().Limit)
	doctor.DataDir(r, c.Data, c.ID, c.LogStore)
	doctor.Disk(r, c.Data, diskspace.Marks{Low: c.DiskLow << 20, Full: c.DiskFull << 20}, func(dir string) (time.Duration, error) {
		return (&benchFloorCmd{Data: dir, Rounds: 20, Size: 512}).sync()
	})
	running := nodeRuns(c.Data)
	if !running {
		doctor.Listen(r, "--http", c.HTTP)
		doctor.Listen(r, "--raft", c.Raft)
	}

	scheme := "http://"
	err = c.open(c.ID, slog.New(slog.DiscardHandler))
	if err == nil {
		err = c.checkSecured(c.Data)
	}
	if err == nil {
		e.trust, err = c.trust(e.access) // the node's certificate allows it to see the cluster
	}
	if c.Secure != nil && !c.PlainHTTP {
		scheme = "https://"
	}
	if err != nil {
		next := "copy this node's folder to it, and name the copy with --secure. \"runlog secure pki\" creates the folders"
		if strings.Contains(err.Error(), secure.FileHTTPCert) || strings.Contains(err.Error(), secure.FileHTTPKey) {
			next = "put your certificate and its key into " + secure.FileHTTPCert + " and " + secure.FileHTTPKey + ", or remove both files"
		}
		r.Findings = append(r.Findings, doctor.Finding{Level: doctor.Problem, Subject: "certificates", Text: err.Error(), Next: next})
	} else if c.folder != nil {
		doctor.Certificates(r, c.folder.Expires(), time.Now())
		c.certifiedHost(r)
	}
	known, silence := datadir.ReadCluster(c.Data), doctor.Problem
	self := known.Members
	if len(known.Members) == 0 {
		known.Members, silence = atRaft(members), doctor.Warning
	}
	mine := raftlog.Greeting{NodeID: c.ID, ClusterID: known.ClusterID, Version: buildVersion()}
	if id, err := datadir.Read(c.Data); err == nil {
		mine.DirID = id.DirID
	}
	if len(c.Join) == 0 {
		doctor.Self(ctx, r, mine, self, c.AdvertiseRaft, running, raftlog.Meet(c.between()))
	}
	doctor.Peers(ctx, r, mine, known.Members, silence, raftlog.Meet(c.between()))

	if len(e.servers) > 0 {
		return nil
	}
	if running {
		e.servers = append(e.servers, scheme+reachable(c.HTTP))
	}
	for _, m := range members {
		if m.ID != c.ID {
			e.servers = append(e.servers, scheme+m.HTTP)
		}
	}
	e.servers = append(e.servers, c.Join...)
	return nil
}

// certifiedHost warns if clients will reject the node's certificate because it is for other addresses.
func (c *serveCmd) certifiedHost(r *doctor.Report) {
	host, _, err := net.SplitHostPort(c.AdvertiseHTTP)
	if _, own := c.folder.Expires()[secure.FileHTTPCert]; own || c.PlainHTTP || err != nil || host == "" {
		return // a certificate of the operator can be for a name that only clients use
	}
	if err := c.folder.Certificate().Leaf.VerifyHostname(host); err != nil {
		r.Findings = append(r.Findings, doctor.Finding{
			Level: doctor.Warning, Subject: "certificates", Text: "clients cannot connect to " + host + ": " + err.Error(),
			Next: "runlog secure pki --node " + c.ID + "=" + c.AdvertiseHTTP + ", then copy the new folder to the node",
		})
	}
}

// cluster examines the cluster through the first node that answers, and then every node. silence is the level of the
// finding that none answers.
func (e *examination) cluster(ctx context.Context, silence doctor.Level) {
	if len(e.servers) == 0 {
		return
	}
	ownFolder := e.trust != nil
	if e.trust == nil && e.access != nil && e.access.CA != "" {
		var err error
		if e.trust, err = client.TrustCA(e.access.CA); err != nil {
			e.report.Findings = append(e.report.Findings, doctor.Finding{
				Level: doctor.Problem, Subject: "--access", Text: err.Error(), Next: "create the file again: runlog secure pki",
			})
			return
		}
	}
	cl, err := client.New(client.Config{Servers: e.servers, RetryFor: 3 * time.Second, TLS: e.trust, Access: e.access})
	var cluster client.Cluster
	if err == nil {
		cluster, err = cl.Cluster(ctx)
	}
	if err != nil {
		next := distrust(err)
		if ownFolder && errors.As(err, new(x509.UnknownAuthorityError)) {
			silence, next = doctor.Problem, "--secure must name a folder that belongs to the same cluster as those of the other nodes. Copy the right one to this node"
		}
		e.report.Findings = append(e.report.Findings, doctor.Finding{
			Level: silence, Subject: "cluster", Text: err.Error(),
			Next: cmp.Or(next, "start the nodes, or name one: runlog doctor --server URL. On this machine: runlog dev"),
		})
		return
	}
	doctor.Cluster(&e.report, &cluster)
	scheme, _, _ := strings.Cut(e.servers[0], "://")
	urls := slices.Clone(e.servers[:1])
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
		doctor.Ready(ctx, &e.report, &http.Client{Transport: transport}, url)
	}
}

// nodeRuns reports whether a process uses the data directory. It creates nothing.
func nodeRuns(dir string) bool {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	free, err := flock(f)
	return err == nil && !free
}
