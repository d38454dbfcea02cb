package pki_test

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/server/secure"
	"github.com/runlog/runlog/server/secure/pki"
)

// create makes the request for dir and fails the test if it fails.
func create(t *testing.T, dir string, r pki.Request, nodes ...string) *pki.Result {
	t.Helper()
	var err error
	if r.Nodes, err = pki.ParseNodes(nodes); err != nil {
		t.Fatal(err)
	}
	r.Dir, r.Now = dir, time.Now()
	result, err := pki.Create(r)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// open opens the folder of a node as `serve` does.
func open(t *testing.T, dir, id string) *secure.Folder {
	t.Helper()
	f, err := secure.Open(filepath.Join(dir, id), id, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// connect makes a TLS connection and returns the error of each end.
func connect(client, server *tls.Config) (clientErr, serverErr error) {
	a, b := net.Pipe()
	responded := make(chan error, 1)
	go func() {
		s := tls.Server(b, server)
		_, err := s.Read(make([]byte, 1))
		responded <- errors.Join(err, b.Close())
	}()
	c := tls.Client(a, client)
	_, clientErr = c.Write([]byte("x"))
	if clientErr != nil {
		a.Close()
	}
	serverErr = <-responded
	a.Close()
	return clientErr, serverErr
}

type operator struct {
	Servers []string
	CA, Key string
}

func readOperator(t *testing.T, dir string) (o operator) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "operator.json"))
	if err == nil {
		err = json.Unmarshal(b, &o)
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// All files exist, and only their owner can read the secret ones.
func TestFilesAndModes(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "pki")
	create(t, dir, pki.Request{}, "n1=10.0.0.1", "n2=10.0.0.2:5000", "runlog.example.com", "n3=[fd00::3]")
	want := map[string]fs.FileMode{".": 0o700, "ca.key": 0o600, "operator.json": 0o600}
	for _, id := range []string{"n1", "n2", "n3"} {
		want[id] = 0o700
		want[id+"/ca.crt"], want[id+"/tls.crt"], want[id+"/root.pub"] = 0o640, 0o640, 0o640
		want[id+"/tls.key"] = 0o600
	}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if mode, ok := want[path]; err == nil && (!ok || info.Mode().Perm()&^mode != 0) {
			t.Errorf("%s has mode %s", path, info.Mode())
		}
		delete(want, path)
		return err
	})
	if err != nil || len(want) > 0 {
		t.Errorf("missing %v, %v", want, err)
	}
	got := readOperator(t, dir).Servers
	if strings.Join(got, " ") != "https://10.0.0.1:4437 https://10.0.0.2:5000 https://[fd00::3]:4437" {
		t.Error(got)
	}
	leaf := open(t, dir, "n2").Certificate().Leaf
	if err := errors.Join(leaf.VerifyHostname("10.0.0.2"), leaf.VerifyHostname("runlog.example.com")); err != nil || leaf.URIs[0].String() != "runlog:node:n2" {
		t.Errorf("%v, %v", leaf.URIs, err)
	}
	if leaf.VerifyHostname("10.0.0.1") == nil {
		t.Error("n2 may call itself 10.0.0.1")
	}
}

// A repeated run renews every certificate, adds nodes, and keeps the CA, the root key, the hosts and files of others.
func TestRunAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, pki.Request{}, "n1=a.example", "n2=b.example:1")
	before, was := open(t, dir, "n1"), readOperator(t, dir)
	own := filepath.Join(dir, "n1", "note")
	if err := os.WriteFile(own, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	create(t, dir, pki.Request{}, "n2=c.example", "n3=d.example")
	after, is := open(t, dir, "n1"), readOperator(t, dir)
	if before.Certificate().Leaf.Equal(after.Certificate().Leaf) || after.Certificate().Leaf.VerifyHostname("a.example") != nil {
		t.Error("n1 has no new certificate for its host")
	}
	if was.CA != is.CA || was.Key != is.Key || strings.Join(is.Servers, " ") != "https://a.example:4437 https://c.example:4437 https://d.example:4437" {
		t.Errorf("servers %v", is.Servers)
	}
	if _, err := os.Stat(own); err != nil {
		t.Error(err)
	}
	if clientErr, serverErr := connect(before.NodeClient(), open(t, dir, "n3").NodeServer()); clientErr != nil || serverErr != nil {
		t.Errorf("the old certificate: %v, %v", clientErr, serverErr)
	}
	create(t, dir, pki.Request{Remove: []string{"n2"}})
	if _, err := os.Stat(filepath.Join(dir, "n2")); err == nil || len(readOperator(t, dir).Servers) != 2 {
		t.Error("n2 is still there")
	}
}

// In every step of replacing the CA and the root key, nodes with the files of this step and of the one before accept each
// other, and clients with either operator.json reach them. At the end, the old ones are worthless.
func TestReplaceInThreeRuns(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, pki.Request{}, "n1=n1.example", "n2=n2.example")
	type step struct {
		nodes  []*secure.Folder
		access operator
	}
	read := func() step {
		return step{[]*secure.Folder{open(t, dir, "n1"), open(t, dir, "n2")}, readOperator(t, dir)}
	}
	first := read()
	last := first
	for n := 1; n <= 3; n++ {
		if r := create(t, dir, pki.Request{NewCA: true, NewRoot: true}); r.CAStep != n || r.RootStep != n {
			t.Fatalf("steps %d and %d, want %d", r.CAStep, r.RootStep, n)
		}
		now := read()
		for _, pair := range [][2]step{{last, now}, {now, last}, {now, now}} {
			if clientErr, serverErr := connect(pair[0].nodes[0].NodeClient(), pair[1].nodes[1].NodeServer()); clientErr != nil || serverErr != nil {
				t.Errorf("step %d: %v, %v", n, clientErr, serverErr)
			}
			id := strings.Split(pair[0].access.Key, "_")[1]
			if _, ok := pair[1].nodes[0].RootKey(id); !ok {
				t.Errorf("step %d: the root key is not known", n)
			}
			trust, err := client.TrustCA(pair[0].access.CA)
			if err != nil {
				t.Fatal(err)
			}
			trust.ServerName = "n1.example"
			if clientErr, serverErr := connect(trust, pair[1].nodes[0].HTTPS()); clientErr != nil || serverErr != nil {
				t.Errorf("step %d, HTTPS: %v, %v", n, clientErr, serverErr)
			}
		}
		// A run without these flags does not change the step, and tells it.
		if r := create(t, dir, pki.Request{}); r.CAStep != n%3 || r.RootStep != n%3 {
			t.Errorf("after step %d: steps %d and %d", n, r.CAStep, r.RootStep)
		}
		last = now
	}
	if _, serverErr := connect(first.nodes[0].NodeClient(), last.nodes[1].NodeServer()); serverErr == nil {
		t.Error("the old CA still counts")
	}
	if _, ok := last.nodes[0].RootKey(strings.Split(first.access.Key, "_")[1]); ok {
		t.Error("the old root key still counts")
	}
	if last.access.CA == first.access.CA || strings.Count(last.access.CA, "BEGIN") != 1 {
		t.Error("the CA was not replaced")
	}
}

// Files are never replaced by ones that do not fit to the rest of the cluster.
func TestMissingState(t *testing.T) {
	t.Parallel()
	for missing, want := range map[string]string{"ca.key": "has certificates but no ca.key", "operator.json": "create a new root key with --new-root"} {
		dir := t.TempDir()
		create(t, dir, pki.Request{}, "n1=n1.example")
		if err := os.Remove(filepath.Join(dir, missing)); err != nil {
			t.Fatal(err)
		}
		nodes, err := pki.ParseNodes([]string{"n1=n1.example"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pki.Create(pki.Request{Dir: dir, Nodes: nodes, Now: time.Now()}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("without %s: %v", missing, err)
		}
		if missing == "operator.json" {
			create(t, dir, pki.Request{NewRoot: true}, "n1=n1.example")
			open(t, dir, "n1")
		}
	}
}

// One folder never belongs to two nodes, or to a node and the CA.
func TestFoldersAreSeparate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, pki.Request{}, "n1=n1.example")
	for _, c := range []struct{ dir, node, want string }{{dir, "N1=n2.example", "capital letters"}, {filepath.Join(dir, "n1"), "n1=n1.example", "is the folder of a node"}} {
		nodes, err := pki.ParseNodes([]string{c.node})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pki.Create(pki.Request{Dir: c.dir, Nodes: nodes, Now: time.Now()}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s in %s: %v", c.node, c.dir, err)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "n1", "ca.key")); err == nil {
		t.Error("the folder of the node has the key of the CA")
	}
}

func TestParseNodes(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"n1=10.0.0.1": "n1 10.0.0.1:4437",
		"n1=10.0.0.2,Runlog.Example.com.:80, n2 = [::1]:9": "n1 10.0.0.2:4437 runlog.example.com:80 n2 [::1]:9",
		"n1=fd00::1,[fd00::2],node_1":                      "n1 [fd00::1]:4437 [fd00::2]:4437 node_1:4437",
		"ä ö=h":                                            "ä ö h:4437",
		"10.0.0.1":                                         "! is not ID=HOST",
		"n1=":                                              "! is not HOST",
		"n1=a,n1=b":                                        "! twice",
		"../x=a":                                           "! folder",
		"a/b=a":                                            "! folder",
		"ca.key=a":                                         "! folder",
		"n1=https://a:1":                                   "! is not HOST",
		"n1=a:0":                                           "! no valid port",
		"n1=a:https":                                       "! no valid port",
		"n1=0.0.0.0":                                       "! other machines",
		"n1=*.example.com":                                 "! is not HOST",
		"n1=münchen.example":                               "! ASCII",
	} {
		nodes, err := pki.ParseNodes(strings.Split(list, ","))
		var got []string
		for _, n := range nodes {
			got = append(got, n.ID)
			for _, h := range n.Hosts {
				got = append(got, h.String())
			}
		}
		if refused, ok := strings.CutPrefix(want, "! "); ok {
			if err == nil || !strings.Contains(err.Error(), refused) {
				t.Errorf("%s: %v, %v", list, got, err)
			}
		} else if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %v, %v", list, got, err)
		}
	}
	same, err := pki.ParseNodes([]string{"n1=a", "n2=a"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pki.Create(pki.Request{Dir: t.TempDir(), Nodes: same, Now: time.Now()}); err == nil || !strings.Contains(err.Error(), "same address") {
		t.Error(err)
	}
}
