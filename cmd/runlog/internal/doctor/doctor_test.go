package doctor

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/damage"
	"github.com/runlog/runlog/raftlog/datadir"
)

// expect checks that a report has one finding of this level with this text, and that it names the next command.
func expect(t *testing.T, r *Report, level Level, text string) {
	t.Helper()
	found := 0
	for _, f := range r.Findings {
		if (f.Next == "") != (f.Level == OK) {
			t.Errorf("a finding has the wrong next command: %+v", f)
		}
		if f.Level == level && strings.Contains(f.Text, text) {
			found++
		}
	}
	if found != 1 {
		t.Errorf("%d findings of level %s contain %q: %+v", found, level, text, r.Findings)
	}
}

func TestDataDir(t *testing.T) {
	t.Parallel()
	claim := func(dir, id string) {
		if _, err := datadir.Claim(dir, id, "wal"); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name  string
		fill  func(dir string)
		level Level
		text  string
	}{
		{"missing", func(dir string) { os.Remove(dir) }, OK, "does not exist yet"},
		{"empty", func(string) {}, OK, "is empty"},
		{"a new volume", func(dir string) { os.Mkdir(filepath.Join(dir, "lost+found"), 0o700) }, OK, "is empty"},
		{"its own", func(dir string) { claim(dir, "n1") }, OK, "belongs to n1"},
		{"another node's", func(dir string) { claim(dir, "n2") }, Problem, "belongs to node n2"},
		{"of runlog dev", func(dir string) { claim(filepath.Join(dir, "n1"), "n1") }, Problem, "directories of several nodes"},
		{"foreign", func(dir string) { os.WriteFile(filepath.Join(dir, "thesis.tex"), nil, 0o600) }, Problem, "thesis.tex"},
		{"damaged", func(dir string) {
			claim(dir, "n1")
			if err := (damage.Note{Part: damage.State, Reason: "a bad block"}).Write(dir); err != nil {
				t.Fatal(err)
			}
		}, Warning, "a bad block"},
		{"a file", func(dir string) {
			os.Remove(dir)
			os.WriteFile(dir, nil, 0o600)
		}, Problem, "not a directory"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			if err := os.Mkdir(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			c.fill(dir)
			var r Report
			DataDir(&r, dir, "n1", "wal")
			expect(t, &r, c.level, c.text)
		})
	}
}

func TestDisk(t *testing.T) {
	t.Parallel()
	missing := filepath.Join(t.TempDir(), "not", "yet")
	for _, c := range []struct {
		marks diskspace.Marks
		took  time.Duration
		err   error
		level Level
		text  string
	}{
		{diskspace.Marks{Low: 2, Full: 1}, time.Millisecond, nil, OK, "a durable write takes 1ms"},
		{diskspace.Marks{Low: 2, Full: 1}, 20 * time.Millisecond, nil, Warning, "takes 20ms"},
		{diskspace.Marks{Low: 2, Full: 1}, time.Second, nil, Problem, "takes 1s"},
		{diskspace.Marks{Low: 2, Full: 1}, 0, syscall.EIO, Problem, "input/output error"},
		{diskspace.Marks{Low: 2, Full: 1}, 0, fs.ErrPermission, Warning, "not measured"},
		{diskspace.Marks{Low: 1 << 62, Full: 1}, 0, nil, Warning, "may reject appends"},
		{diskspace.Marks{Low: 1 << 62, Full: 1 << 61}, 0, nil, Problem, "closes its files"},
	} {
		var r Report
		Disk(&r, missing, c.marks, func(string) (time.Duration, error) { return c.took, c.err })
		expect(t, &r, c.level, c.text)
	}
}

func TestCertificates(t *testing.T) {
	t.Parallel()
	var r Report
	now := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	Certificates(&r, map[string]time.Time{"ca.crt": now.AddDate(1, 0, 0), "tls.crt": now.AddDate(0, 0, 20), "http.crt": now.AddDate(0, 0, -1)}, now)
	expect(t, &r, OK, "ca.crt is valid until 2027-06-01")
	expect(t, &r, Warning, "tls.crt expires on 2026-06-21")
	expect(t, &r, Problem, "http.crt has expired on 2026-05-31")
}

func TestPeers(t *testing.T) {
	t.Parallel()
	responders := map[string]struct {
		greeting raftlog.Greeting
		err      error
		level    Level
		text     string
	}{
		"good:1":    {raftlog.Greeting{NodeID: "x", Version: "v2"}, nil, OK, "good:1. v2"},
		"old:1":     {raftlog.Greeting{NodeID: "x", Version: "v1"}, nil, Warning, "Its version is v1"},
		"ancient:1": {raftlog.Greeting{NodeID: "x"}, nil, OK, "ancient:1"},
		"wrong:1":   {raftlog.Greeting{NodeID: "n3"}, nil, Problem, "is n3, not x"},
		"changed:1": {raftlog.Greeting{NodeID: "x", Stranger: true, Refused: "…"}, nil, Problem, "another data directory"},
		"other:1":   {raftlog.Greeting{NodeID: "x", Refused: "of cluster c"}, nil, Problem, "of cluster c"},
		"down:1":    {raftlog.Greeting{}, syscall.ECONNREFUSED, Warning, "nothing listens"},
		"noname:1":  {raftlog.Greeting{}, &net.DNSError{Name: "noname", Err: "no such host"}, Warning, "has no address"},
		"silent:1":  {raftlog.Greeting{}, context.DeadlineExceeded, Warning, "firewall"},
		"foreign:1": {raftlog.Greeting{}, x509.UnknownAuthorityError{}, Problem, "does not trust the one at foreign:1"},
		"http:1":    {raftlog.Greeting{}, errors.New("gob: unknown type id"), Problem, "does not respond like a node"},
	}
	for addr, want := range responders {
		var r Report
		members := []datadir.Member{{ID: "n1", Raft: "self:1"}, {ID: "x", Raft: addr}}
		Peers(t.Context(), &r, raftlog.Greeting{NodeID: "n1", Version: "v2"}, members, Warning, func(_ context.Context, to string, _ raftlog.Greeting) (raftlog.Greeting, error) {
			if to != addr {
				return raftlog.Greeting{}, errors.New("asked " + to)
			}
			return want.greeting, want.err
		})
		expect(t, &r, want.level, want.text)
	}
}

// TestSelf: the node's own address must be the one that the cluster knows, and no other process may use a copy of its data.
func TestSelf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		at         string
		running    bool
		responders string // the id of the node that responds at the known address
		level      Level
		text       string
	}{
		{"stopped", "a:1", false, "", "", ""},
		{"running", "a:1", true, "n1", "", ""},
		{"a copy", "a:2", false, "n1", Problem, "another copy"},
		{"a copy with the same address", "a:1", false, "n1", Problem, "another copy"},
		{"another port", "a:2", false, "", Problem, "know it at a:1, and the configuration has a:2"},
		{"another port at the next start", "a:2", true, "n1", Problem, "know it at a:1"},
		{"another name", "b:1", false, "", Warning, "know it at a:1"},
		{"another node there", "a:2", false, "n2", Problem, "know it at a:1"},
	} {
		var r Report
		Self(t.Context(), &r, raftlog.Greeting{NodeID: "n1"}, []datadir.Member{{ID: "n2", Raft: "c:1"}, {ID: "n1", Raft: "a:1"}}, c.at, c.running,
			func(_ context.Context, to string, _ raftlog.Greeting) (raftlog.Greeting, error) {
				if to != "a:1" || c.responders == "" {
					return raftlog.Greeting{}, syscall.ECONNREFUSED
				}
				return raftlog.Greeting{NodeID: c.responders}, nil
			})
		if c.level != "" {
			expect(t, &r, c.level, c.text)
		}
		if want := min(len(c.text), 1); len(r.Findings) != want {
			t.Errorf("%s: %+v", c.name, r.Findings)
		}
	}
}

func TestCluster(t *testing.T) {
	t.Parallel()
	var r Report
	Cluster(&r, &client.Cluster{ComparedIndex: 7, Level: 11, Nodes: []client.ClusterNode{
		{ID: "n1", Role: "follower", Raft: "0.0.0.0:1", HTTP: "a:1", StateHash: "1", HoldsLevel: true},
		{ID: "n2", Role: "unreachable", Raft: "b:1", HTTP: "[::]:1", StateHash: "2"},
		{ID: "n3", Role: "stranger", Raft: "c:1", HTTP: "c:1"},
	}}, "")
	expect(t, &r, Problem, "no leader")
	expect(t, &r, Warning, "holds the cluster at level 11")
	expect(t, &r, Problem, "0.0.0.0:1")
	expect(t, &r, Problem, "does not respond to the other nodes at b:1")
	expect(t, &r, Warning, "[::]:1")
	expect(t, &r, Problem, "another data directory")
	expect(t, &r, Problem, "differ at entry 7")
	if r.Count(Problem) != 5 {
		t.Errorf("%+v", r.Findings)
	}
}

func TestClockOffset(t *testing.T) {
	t.Parallel()
	sent := time.Date(2026, 1, 1, 0, 0, 10, 900e6, time.UTC)
	received := sent.Add(200 * time.Millisecond)
	for _, c := range []struct {
		date int // the second in the response
		want time.Duration
	}{{10, 0}, {11, 0}, {12, 0}, {9, 0}, {70, 59 * time.Second}, {0, -10 * time.Second}} {
		if got := clockOffset(sent, received, time.Date(2026, 1, 1, 0, 0, c.date, 0, time.UTC)); got != c.want {
			t.Errorf("second %d: %s, want %s", c.date, got, c.want)
		}
	}
}
