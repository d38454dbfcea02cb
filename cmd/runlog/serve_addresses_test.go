package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/raftlog/datadir"
)

// TestAdvertise: the other nodes get an address that leads to this node, or the node does not start. 203.0.113.0/24 is
// reserved for documentation, so no machine has such an address.
func TestAdvertise(t *testing.T) {
	t.Parallel()
	const far = "n2=203.0.113.2:5437@203.0.113.2:4437"
	for _, c := range []struct {
		name       string
		serve      serveCmd
		known      string // the address that the cluster has for this node
		raft, http string
		err        string
	}{
		{name: "one machine", serve: serveCmd{Raft: "127.0.0.1:1", HTTP: "127.0.0.1:2", Bootstrap: []string{"n1=127.0.0.1:1@127.0.0.1:2", "n2=127.0.0.1:3@127.0.0.1:4"}},
			raft: "127.0.0.1:1", http: "127.0.0.1:2"},
		{name: "own address", serve: serveCmd{Raft: "203.0.113.1:1", HTTP: "203.0.113.1:2", Bootstrap: []string{"n1=a.example:1@a.example:2", far}},
			raft: "203.0.113.1:1", http: "203.0.113.1:2"},
		{name: "from the list", serve: serveCmd{Raft: "0.0.0.0:1", HTTP: ":2", Bootstrap: []string{"n1=203.0.113.1:7@203.0.113.1:8", far}},
			raft: "203.0.113.1:7", http: "203.0.113.1:8"},
		{name: "from the flags", serve: serveCmd{Raft: "[::]:1", HTTP: ":2", AdvertiseRaft: "a.example:1", AdvertiseHTTP: "a.example:2", Join: []string{"http://203.0.113.2:4437"}},
			raft: "a.example:1", http: "a.example:2"},
		{name: "from the data directory", serve: serveCmd{Raft: "0.0.0.0:1", HTTP: "0.0.0.0:2"}, known: "203.0.113.1:7",
			raft: "203.0.113.1:7", http: "0.0.0.0:2"},
		{name: "a single node", serve: serveCmd{Raft: "0.0.0.0:1", HTTP: "0.0.0.0:2", Bootstrap: []string{"n1=0.0.0.0:1@0.0.0.0:2"}},
			raft: "0.0.0.0:1", http: "0.0.0.0:2"},
		{name: "nowhere", serve: serveCmd{Raft: "0.0.0.0:1", HTTP: "0.0.0.0:2", Join: []string{"http://203.0.113.2:4437"}}, err: "set --advertise-raft"},
		{name: "loopback", serve: serveCmd{Raft: "127.0.0.1:1", HTTP: "127.0.0.1:2", Join: []string{"http://203.0.113.2:4437"}}, err: "set --advertise-raft"},
		{name: "own entry", serve: serveCmd{Raft: "0.0.0.0:1", HTTP: "0.0.0.0:2", Bootstrap: []string{"n1=0.0.0.0:1@0.0.0.0:2", far}}, err: "set --advertise-raft"},
		{name: "another's entry", serve: serveCmd{Raft: "203.0.113.1:1", HTTP: "203.0.113.1:2", Bootstrap: []string{"n1=203.0.113.1:1@203.0.113.1:2", far, "n3=127.0.0.1:1@127.0.0.1:2"}},
			err: "127.0.0.1:1 leads every machine to itself"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := c.serve
			s.ID, s.Data, s.Insecure = "n1", t.TempDir(), true
			if c.known != "" {
				if err := os.Mkdir(filepath.Join(s.Data, "raft"), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := (datadir.Cluster{ClusterID: "c", Members: []datadir.Member{{ID: "n1", Raft: c.known}}}).Write(s.Data); err != nil {
					t.Fatal(err)
				}
			}
			members, err := parseMembers(s.Bootstrap)
			if err != nil {
				t.Fatal(err)
			}
			err = s.checkAddresses()
			if err == nil {
				err = s.advertise(t.Context(), members)
			}
			switch {
			case c.err != "":
				if err == nil || !strings.Contains(err.Error(), c.err) {
					t.Errorf("got %v", err)
				}
			case err != nil || s.AdvertiseRaft != c.raft || s.AdvertiseHTTP != c.http:
				t.Errorf("%s, %s, %v", s.AdvertiseRaft, s.AdvertiseHTTP, err)
			}
		})
	}
}
