package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/webproxy"
)

// This file has two checks: [Cluster] examines one view of the cluster, and [Ready] examines one node by its /readyz and its clock.
// They report with r.add, which takes the level, the subject, the advice for the user, and then the finding as a format string.

// Cluster checks the cluster as one of its nodes sees it: its leader, its nodes, and the addresses that they tell to
// others. starting is the id of a node that is checked before its start, or "".
func Cluster(r *Report, c *client.Cluster, starting string) {
	outage := outageLevel(c, starting)
	if c.Leader == "" {
		r.add(outage, "leader", "start a majority of the nodes. If they run, follow the advice for each node",
			"the cluster has no leader, as far as the nodes that respond know. Nothing can be written through them")
	} else {
		r.ok("leader", "%s leads cluster %s", c.Leader, c.ClusterID)
	}
	hashes := map[string]bool{}
	for _, n := range c.Nodes {
		checkMember(r, c, n, outage, starting)
		if n.StateHash != "" {
			hashes[n.StateHash] = true
		}
	}
	quorum(r, c)
	if len(hashes) > 1 {
		r.add(Problem, "state", "runlog cluster status", "the states of the nodes differ at entry %d", c.ComparedIndex)
	}
}

// checkMember checks one node as the cluster describes it. outage is the level for a node that does not respond.
func checkMember(r *Report, c *client.Cluster, n client.ClusterNode, outage Level, starting string) {
	subject := "node " + n.ID
	switch {
	case n.Role == "unreachable" && n.ID != starting:
		r.add(outage, subject, "on "+n.ID+": sudo systemctl status runlog", "does not respond to the other nodes at %s", n.Raft)
	// A stranger has the id of a member, but another data directory, as after the loss of a disk.
	case n.Role == "stranger":
		next := "check its --data. If the right directory is lost: runlog cluster remove " + n.ID + ", then start it with --join"
		if c.Leader == "" {
			next += ". If a majority of the directories is lost, copy the remaining one as a backup. Then runlog cluster recover continues with it, and can lose the last writes"
		}
		r.add(Problem, subject, next, "responds with another data directory than the cluster knows")
	}
	// AdvertisedRaft is set only if the node's flags give another Raft address than the stored one.
	if n.AdvertisedRaft != "" && len(c.Nodes) > 1 {
		// That is only a warning, because both can work, as a name and its IP address do. If the stored address does not work, the
		// views of the other nodes show a problem.
		otherAddress(r, Warning, n.ID, n.Raft, n.AdvertisedRaft)
	}
	if n.HoldsLevel {
		r.add(Warning, subject, "to finish an upgrade, restart it without --hold-level", "holds the cluster at level %d", c.Level)
	}
	if len(c.Nodes) > 1 && isWildcard(n.Raft) {
		r.add(Problem, subject, "start it with --advertise-raft HOST:PORT and --join URL", "its address for the other nodes is %s, which leads every machine to itself", n.Raft)
	}
	if isWildcard(n.HTTP) {
		r.add(Warning, subject, "start it with --advertise-http HOST:PORT", "its address for clients is %s, which leads every machine to itself", n.HTTP)
	}
}

// quorum warns if the cluster has several nodes, but cannot lose one of its voters.
func quorum(r *Report, c *client.Cluster) {
	voters, next := 0, "add nodes with --join and without --no-voter, until three nodes vote"
	for _, n := range c.Nodes {
		if n.Voter {
			voters++
		}
		if n.Promoting {
			next = "wait until " + n.ID + " has caught up and gets its vote"
		}
	}
	if len(c.Nodes) > 1 && voters < 3 {
		r.add(Warning, "quorum", next, "the cluster has %s, so writes stop if one voter stops", number(voters, "voter"))
	}
}

// outageLevel returns the level of findings about a missing leader, and about nodes that do not serve. It is only a warning if
// the node that is about to start is a member. An outage must not keep it from starting, because the nodes of a new cluster start
// one after the other.
func outageLevel(c *client.Cluster, starting string) Level {
	for _, n := range c.Nodes {
		if n.ID == starting {
			return Warning
		}
	}
	return Problem
}

// isWildcard reports whether addr is a wildcard for all addresses of a machine, such as 0.0.0.0:4437 or :4437.
func isWildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// nextStep says what to do when a check of /readyz fails.
var nextStep = map[string]string{
	"leader":     "start a majority of the nodes, then run: runlog cluster status",
	"caughtUp":   "wait, then run: runlog cluster status",
	"forwarding": "allow connections from this node to the Raft address of the leader, which \"runlog cluster status\" shows",
	"cluster":    "follow this message, or see \"Split brain\" in the guide to repairs",
	"level":      "runlog cluster status",
	"copy":       "follow this message, or see \"An old copy of a disk\" in the guide to repairs",
	"disk":       "delete other files, or make the disk larger. df -h shows its space",
	"store":      "journalctl -u runlog",
	"member":     "start the node with --join, or stop it",
	"state":      "runlog cluster status",
	"serving":    "wait until the node has stopped or started",
	"repair":     "wait, then run: runlog doctor",
}

type readinessCheck struct {
	Name, Detail string
	OK           bool
}

// causesIn returns the checks that have failed. A small disk or an old copy also makes other checks fail, whose advice would not
// help. So it then leaves those out.
func causesIn(checks []readinessCheck) []readinessCheck {
	failed := slices.DeleteFunc(checks, func(c readinessCheck) bool { return c.OK })
	if i := slices.IndexFunc(failed, func(c readinessCheck) bool { return c.Name == "disk" || c.Name == "copy" }); i >= 0 {
		return failed[i : i+1]
	}
	return failed
}

// clockLimit is the difference between two clocks that is reported. The Date header has seconds only.
const clockLimit = 2 * time.Second

// Ready asks the node at a URL whether it can serve requests, and compares its clock with this machine's. outage is the level
// of the finding that it cannot. An error means that no node has responded, and nothing was reported.
func Ready(ctx context.Context, r *Report, hc *http.Client, url string, outage Level) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	began := time.Now()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/readyz", nil)
	var resp *http.Response
	if err == nil {
		if resp, err = hc.Do(req); err != nil {
			err = webproxy.Explain(err, req.URL)
		}
	}
	// The URL says https, but the node has responded with plain HTTP. Ask again without TLS.
	if plain, ok := strings.CutPrefix(url, "https"); ok && errors.Is(err, http.ErrSchemeMismatch) {
		return Ready(ctx, r, hc, "http"+plain, outage) // a proxy in front of the node provides TLS
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var body struct {
		Ready  bool             `json:"ready"`
		Checks []readinessCheck `json:"checks"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&body); err != nil || len(body.Checks) == 0 {
		return fmt.Errorf("the response with status %d is not that of a node", resp.StatusCode)
	}
	for _, c := range causesIn(body.Checks) {
		r.add(outage, url, cmp.Or(nextStep[c.Name], "curl "+url+"/readyz"), "not ready: %s: %s", c.Name, c.Detail)
	}
	if body.Ready {
		r.ok(url, "serves requests")
	}
	if theirs, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		if off := clockOffset(began, time.Now(), theirs); off != 0 {
			r.add(Warning, url, "timedatectl status", "its clock is %s. Times of events and the age of runs follow the clocks of most nodes", describe(off))
		}
	}
	return nil
}

// clockOffset returns how far another clock is ahead of this machine's, or 0 if they may agree. theirs was read between
// sent and received, and has lost its fraction of a second.
func clockOffset(sent, received, theirs time.Time) time.Duration {
	switch ahead, behind := theirs.Sub(received), sent.Sub(theirs.Add(time.Second)); {
	case ahead > clockLimit:
		return ahead.Round(time.Second)
	case behind > clockLimit:
		return -behind.Round(time.Second)
	}
	return 0
}

func describe(off time.Duration) string {
	if off < 0 {
		return fmt.Sprintf("%s behind this machine's", -off)
	}
	return fmt.Sprintf("%s ahead of this machine's", off)
}
