package doctor

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/census"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/address"
)

// This file runs the checks of a cluster in their order. A view is what one node says about the cluster, a census is the views of
// all nodes that were asked, and best is the most current of them. In a view, a member has the role "unreachable" if it does not
// respond to that node, and "stranger" if it responds with another data directory than the cluster knows.

// Cluster asks all servers, compares their views, and examines every member. levelIfSilent is the level of the finding if no
// server responds.
func (e *Examination) Cluster(ctx context.Context, levelIfSilent Level) {
	if len(e.Servers) == 0 {
		return
	}
	e.Servers = cli.PreferTLS(e.Servers, e.Access)
	// [Examination.Node] has set e.trust if it has read the node's folder of certificates. Otherwise the access file gives the CA.
	r, ownFolder := &e.Report, e.trust != nil
	if e.trust == nil && e.Access != nil && e.Access.CA != "" {
		var err error
		if e.trust, err = client.TrustCA(e.Access.CA); err != nil {
			r.add(Problem, "--access", "create the file again: runlog secure pki", "%v", err)
			return
		}
	}
	views, err := e.takeCensus(ctx)
	if ownFolder && errors.As(err, new(x509.UnknownAuthorityError)) {
		r.add(Problem, "cluster", "--secure must name a folder that belongs to the same cluster as those of the other nodes. Copy the right one to this node", "%v", err)
		return
	}
	if err != nil {
		r.add(levelIfSilent, "cluster", e.adviseOnSilence(err), "%v", err)
		return
	}
	best := views.Best(e.node.clusterID)
	if len(best.Cluster.Nodes) == 0 {
		r.add(levelIfSilent, "cluster", "start the node that has the data, and check its --data. Only a new cluster needs --bootstrap",
			"all nodes that respond are empty, and wait for a cluster")
		e.emptyNodes(ctx, views, levelIfSilent)
		return
	}
	// The function Cluster, unlike this method, only examines one view.
	Cluster(r, &best.Cluster, e.Starting)
	// e.Starting names a node that is checked before its start.
	disagreementLevel := Problem
	if e.Starting != "" {
		disagreementLevel = Warning // the faults of other nodes must not keep this one from starting
		// That node gives no view yet, so check that it fits the cluster that responds.
		e.node.compare(r, &best.Cluster)
	}
	// Views reports where the nodes disagree with the best view.
	Views(r, views, &best.Cluster, disagreementLevel)
	// Servers that the user has not named (e.Implied) need not respond.
	if !e.Implied {
		Failures(r, views.Failed, &best.Cluster)
	}
	e.settings(ctx, best)
	e.members(ctx, views, best)
}

// config returns the configuration of a client for some servers.
func (e *Examination) config(retryFor time.Duration, servers ...string) client.Config {
	return client.Config{Servers: servers, RetryFor: retryFor, TLS: e.trust, Access: e.Access, MinLevel: event.LevelFloor}
}

// takeCensus asks the given servers for their views. It then also asks the other members that the best view names, because the
// given servers may be cut off from those. It records the addresses at which a wrong node responds: see [misleads].
func (e *Examination) takeCensus(ctx context.Context) (census.Census, error) {
	cl, err := client.New(e.config(3*time.Second, e.Servers...))
	if err != nil {
		return census.Census{}, err
	}
	views, err := census.Take(ctx, cl)
	if err != nil {
		return views, err
	}
	best := views.Best(e.node.clusterID)
	var others []string
	for _, n := range best.Cluster.Nodes {
		asked := slices.ContainsFunc(views.Responses, func(v client.ClusterView) bool { return v.Cluster.Node == n.ID })
		if url := urlOf(best, n); url != "" && !asked && !slices.Contains(e.Servers, url) {
			others = append(others, url)
		}
	}
	var found []client.ClusterView
	if cl, err := client.New(e.config(0, others...)); err == nil { // it fails if there are none
		found = census.Of(cl.ClusterViews(ctx)).Responses
	}
	misleading := func(v client.ClusterView) bool { return misleads(best, v) }
	for _, v := range slices.Concat(views.Responses, found) {
		if misleading(v) {
			e.misleading = append(e.misleading, v.Server)
		}
	}
	views.Responses = append(views.Responses, slices.DeleteFunc(found, misleading)...)
	return views, nil
}

// misleads reports whether v came from the advertised address of a healthy member, but another node has sent it. The address then
// means something else on this machine than in the cluster's network, as 127.0.0.1 does at the other end of a tunnel.
func misleads(best, v client.ClusterView) bool {
	return slices.ContainsFunc(best.Cluster.Nodes, func(n client.ClusterNode) bool {
		return urlOf(best, n) == v.Server && n.Role != "unreachable" && n.Role != "stranger" && !isFrom(v, best, n)
	})
}

// isFrom reports whether v is the view of the member n of best. A member that has just joined knows no cluster id yet.
func isFrom(v, best client.ClusterView, n client.ClusterNode) bool {
	return v.Cluster.Node == n.ID && (v.Cluster.ClusterID == "" || v.Cluster.ClusterID == best.Cluster.ClusterID)
}

// urlOf returns the URL of a member in a view, or "" if it has no address to connect to.
func urlOf(view client.ClusterView, n client.ClusterNode) string {
	if n.HTTP == "" || address.Any(n.HTTP) {
		return ""
	}
	scheme, _, _ := strings.Cut(view.Server, "://")
	return scheme + "://" + n.HTTP
}

// adviseOnSilence says what to do if no server has described the cluster.
func (e *Examination) adviseOnSilence(err error) string {
	trustAdvice := cli.TrustAdvice(err)
	response, responded := errors.AsType[*client.Problem](err)
	switch {
	case trustAdvice != "":
		// A certificate or a credential was not accepted.
		return trustAdvice
	case slices.Equal(e.Servers, cli.DevServers) && !responded:
		return "start the nodes, or name one: runlog doctor --server URL. On this machine: runlog dev"
	case e.Starting != "" && !responded:
		return "start this node, then run: runlog doctor"
	case !responded || response.Status >= 500:
		return "start the nodes, and check their addresses"
	// From here on, a server has responded and rejected the request.
	case response.Code == "forbidden":
		return "the nodes run, but this key may not see the cluster. Use a key with observe: runlog key create doctor --may observe -o doctor.json"
	}
	return "a server responds, but rejects the request. Check that this is the address of a node: curl -v " + e.Servers[0] + "/v1/cluster"
}

// settings examines the archive and the pauses, which needs a leader.
func (e *Examination) settings(ctx context.Context, best client.ClusterView) {
	cl, err := client.New(e.config(3*time.Second, best.Server))
	if err != nil || best.Cluster.Leader == "" { // no error is expected, because the census has used the same configuration
		return
	}
	checkArchive(ctx, &e.Report, cl)
	checkPauses(ctx, &e.Report, cl)
}

// emptyNodes reports the nodes that stay empty because the cluster's state does not fit on their disks.
func (e *Examination) emptyNodes(ctx context.Context, views census.Census, level Level) {
	hc := e.httpClient()
	defer hc.CloseIdleConnections()
	for _, v := range views.Responses {
		var all Report
		_ = Ready(ctx, &all, hc, v.Server, level) // the node has just responded, and its other checks fail because it is empty
		e.Report.Findings = append(e.Report.Findings, slices.DeleteFunc(all.Findings, func(f Finding) bool { return f.Next != nextStep["disk"] })...)
	}
}

func (e *Examination) httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{TLSClientConfig: e.trust, Proxy: http.ProxyFromEnvironment}}
}

// members asks each member that runs whether it is ready. It prefers the address at which the member has responded, because
// the advertised one may work only in the cluster's network.
func (e *Examination) members(ctx context.Context, views census.Census, best client.ClusterView) {
	hc := e.httpClient()
	defer hc.CloseIdleConnections()
	for _, n := range best.Cluster.Nodes {
		url := urlOf(best, n)
		viewIndex := slices.IndexFunc(views.Responses, func(v client.ClusterView) bool { return isFrom(v, best, n) })
		if viewIndex >= 0 {
			url = views.Responses[viewIndex].Server
		}
		if n.Role == "unreachable" || url == "" {
			continue
		}
		if viewIndex < 0 && slices.Contains(e.misleading, url) {
			notChecked(&e.Report, n.ID, url, errors.New("another node responds there"))
			continue
		}
		// given says that the address is one of e.Servers, and has failed in the census.
		given := slices.ContainsFunc(views.Failed, func(v client.ClusterView) bool { return v.Server == url })
		switch err := Ready(ctx, &e.Report, hc, url, outageLevel(&best.Cluster, e.Starting)); {
		case err == nil:
			// Ready has added its findings. A node can also have a problem of its own with the archive.
			if best.Cluster.Leader != "" {
				checkNodeArchive(ctx, &e.Report, e.config(time.Second, url))
			}
		// The address should work from here: it has responded before, or it was given, or only the certificate is wrong.
		case viewIndex >= 0 || given || cli.TrustAdvice(err) != "":
			e.Report.add(Problem, url, "curl -v "+url+"/readyz", "%v", err)
		// The address is only advertised, and may work only in the cluster's network.
		default:
			notChecked(&e.Report, n.ID, url, err)
		}
	}
}

// notChecked reports a member that only its peers can reach.
func notChecked(r *Report, id, url string, why error) {
	r.add(Warning, "node "+id, "add an address of "+id+" to --server, or run doctor in the network of the nodes",
		"not checked: it responds to the other nodes, but this machine does not reach it at %s: %v", url, why)
}
