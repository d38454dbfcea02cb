package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/internal/address"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
)

// This file checks the addresses in the flags of `runlog serve`, and chooses those that the node advertises to others. It also
// parses the list of --bootstrap, and checks node ids.

// checkAddresses rejects addresses that other machines can reach, unless the node is secure or --insecure is set.
func (c *serveCmd) checkAddresses() error {
	for _, a := range [][2]string{{"--http", c.HTTP}, {"--raft", c.Raft}} {
		flag, addr := a[0], a[1]
		if err := address.Check(addr); err != nil {
			return cli.UsageError(flag + " " + err.Error())
		}
		if !address.Loopback(addr) && c.Secure == nil && !c.Insecure {
			return cli.UsageError(fmt.Sprintf("%s %s can be reached from other machines: set --secure, so that they need a credential; --insecure allows it without one", flag, addr))
		}
	}
	if err := address.Check(c.MetricsAddr); err != nil && c.MetricsAddr != "" {
		return cli.UsageError("--metrics-addr " + err.Error())
	}
	if c.DebugAddr != "" && !address.Loopback(c.DebugAddr) {
		return cli.UsageError("--debug-addr must be a loopback address")
	}
	for _, a := range [][2]string{{"--advertise-http", c.AdvertiseHTTP}, {"--advertise-raft", c.AdvertiseRaft}} {
		flag, addr := a[0], a[1]
		if addr == "" {
			continue
		}
		if err := address.Check(addr); err != nil {
			return cli.UsageError(flag + " " + err.Error())
		}
		if address.Any(addr) {
			return cli.UsageError(fmt.Sprintf("%s %s is no address to connect to: use a name or an address of this machine", flag, addr))
		}
	}
	return nil
}

// advertise sets the addresses that the other nodes get for this one, unless flags have set them. They are the
// addresses on which it listens. If it listens on all addresses of its machine, it needs another one: that of its
// entry in --bootstrap, or the one that the cluster already knows.
func (c *serveCmd) advertise(ctx context.Context, members []raftlog.Member) error {
	// own is this node's entry in --bootstrap. raft has all Raft addresses of that list. others has one address of each other node
	// in --bootstrap or --join.
	var own raftlog.Member
	var raft, others []string
	for _, m := range members {
		raft = append(raft, m.Raft)
		if m.ID == c.ID {
			own = m
		} else {
			others = append(others, m.Raft)
		}
	}
	for _, u := range c.Join {
		if to, err := url.Parse(u); err == nil && to.Host != "" {
			others = append(others, to.Host)
		}
	}
	if c.AdvertiseHTTP == "" {
		c.AdvertiseHTTP = c.defaultAdvertiseHTTP(own)
	}
	if c.AdvertiseRaft == "" {
		c.AdvertiseRaft = c.defaultAdvertiseRaft(own)
	}
	return checkReach(ctx, c.AdvertiseRaft, raft, others)
}

func (c *serveCmd) defaultAdvertiseHTTP(own raftlog.Member) string {
	if address.Any(c.HTTP) && own.HTTP != "" && !address.Loopback(own.HTTP) {
		return own.HTTP
	}
	return c.HTTP
}

// defaultAdvertiseRaft replaces an address such as 0.0.0.0:5437 by the first better one: from --bootstrap, or else from the stored
// members.
func (c *serveCmd) defaultAdvertiseRaft(own raftlog.Member) string {
	best := c.Raft
	for _, known := range append([]datadir.Member{{ID: c.ID, Raft: own.Raft}}, datadir.ReadCluster(c.Data).Members...) {
		if address.Any(best) && known.ID == c.ID && known.Raft != "" {
			best = known.Raft
		}
	}
	return best
}

// checkReach returns an error if the nodes cannot reach each other. An address like 127.0.0.1 or 0.0.0.0 leads each
// machine to itself. It works only if all nodes are on one machine. own is this node's address for the others, raft
// has the addresses of --bootstrap, and others has an address of each other node that is known.
func checkReach(ctx context.Context, own string, raft, others []string) error {
	isLocalOnly := func(addr string) bool { return address.Any(addr) || address.Loopback(addr) }
	localOnly := slices.IndexFunc(raft, isLocalOnly)
	if !isLocalOnly(own) && localOnly < 0 {
		return nil
	}
	// This node or a member of --bootstrap has a local-only address. So every other node must be on this machine.
	for _, other := range others {
		if onThisMachine(ctx, other) {
			continue
		}
		if isLocalOnly(own) {
			return cli.UsageError(fmt.Sprintf("%s leads every machine to itself, so the node at %s cannot reach this one: set --advertise-raft to a name or an address that the other machines can reach", own, other))
		}
		return cli.UsageError(fmt.Sprintf("--bootstrap: %s leads every machine to itself, and %s is another machine: use a name or an address that all machines can reach", raft[localOnly], other))
	}
	return nil
}

// lookUpFor limits the time to look up the name of another node.
const lookUpFor = 2 * time.Second

// onThisMachine reports whether addr, host:port or a host, is an address of this machine. A name without an address
// counts as another machine, because that one may not be running yet.
func onThisMachine(ctx context.Context, addr string) bool {
	if address.Loopback(addr) || address.Any(addr) {
		return true
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpFor)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return false
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return true // unknown: the node may work
	}
	return slices.ContainsFunc(ips, func(ip netip.Addr) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			prefix, err := netip.ParsePrefix(a.String())
			return err == nil && prefix.Addr().Unmap() == ip.Unmap()
		})
	})
}

// checkNodeID returns an error if a node cannot have this id. Ids are used in lists of members, so they must
// not contain the separators.
func checkNodeID(id string) error {
	if id == "" || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r == 0x7f || strings.ContainsRune("=@,", r) }) {
		return fmt.Errorf("node id %q must not be empty or contain white space, = @ or ,", id)
	}
	return nil
}

// parseMembers parses a list of members in the form n1=RAFT@HTTP. Two members must not share an id or an
// address.
func parseMembers(list []string) ([]raftlog.Member, error) {
	members := make([]raftlog.Member, len(list))
	taken := map[string]string{}
	for i, s := range list {
		id, addrs, ok := strings.Cut(s, "=")
		raft, http, ok2 := strings.Cut(addrs, "@")
		id, raft, http = strings.TrimSpace(id), strings.TrimSpace(raft), strings.TrimSpace(http)
		if !ok || !ok2 || id == "" || raft == "" || http == "" {
			return nil, fmt.Errorf("member %q is not ID=RAFT@HTTP", s)
		}
		if err := errors.Join(checkNodeID(id), address.Check(raft), address.Check(http)); err != nil {
			return nil, fmt.Errorf("member %q: %w", s, err)
		}
		for _, own := range []string{id, raft, http} {
			if other, twice := taken[own]; twice {
				return nil, fmt.Errorf("members %q and %q share %s", other, s, own)
			}
			taken[own] = s
		}
		members[i] = raftlog.Member{ID: id, Raft: raft, HTTP: http}
	}
	return members, nil
}
