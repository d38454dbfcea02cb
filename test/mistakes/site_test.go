//go:build e2e

package mistakes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
)

// machine is a node with its configuration.
type machine struct {
	*localnode.Node
	name       string   // the id that it should have
	flags      []string // --bootstrap or --join
	oldFlags   []string // before the last change
	rightDir   string   // set while --data names another directory
	rightFlags []string // set while it has the configuration of another machine
	retired    bool     // the operator does not want it any more
}

func (m *machine) configure(flags ...string) { m.oldFlags, m.flags = m.flags, flags }

// withoutPool opens a new connection for each request, because an idle one may lead to a node that has been killed since.
var withoutPool = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// send returns the status and the body of a response. The status is 0 if there is none in time.
func (m *machine) send(method, path, body string) (int, []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, m.URL()+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	resp, err := withoutPool.Do(req)
	if err != nil {
		return 0, nil
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, nil
	}
	return resp.StatusCode, b
}

// view returns what the node says about its cluster. It is empty if the node does not respond.
func (m *machine) view() (c client.Cluster) {
	_, body := m.send("GET", "/v1/cluster", "")
	_ = json.Unmarshal(body, &c)
	return c
}

// lists reports whether the node's own state has a run.
func (m *machine) lists(run string) bool {
	_, body := m.send("GET", "/v1/runs", "")
	return bytes.Contains(body, []byte(`"`+run+`"`))
}

// site has the machines of one operator.
type site struct {
	t        *testing.T
	dir      string
	machines []*machine
	count    int               // for unique names
	first    string            // a run from before the procedure, or ""
	written  map[string]string // acknowledged runs, with the cluster that took them
}

func newSite(t *testing.T) *site {
	return &site{t: t, dir: t.TempDir(), written: map[string]string{}}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) unique(prefix string) string {
	s.count++
	return fmt.Sprint(prefix, "-", s.count)
}

// install adds a machine with the configuration of the package, which is that of a single node.
func (s *site) install(id string) *machine {
	dir := filepath.Join(s.dir, s.unique("machine"))
	s.must(os.Mkdir(dir, 0o700))
	m := &machine{Node: localnode.New(s.t, dir, id), name: id}
	m.flags = bootstrap(m)
	m.oldFlags = m.flags
	s.machines = append(s.machines, m)
	return m
}

func bootstrap(machines ...*machine) []string {
	var members []string
	for _, m := range machines {
		members = append(members, m.name+"="+m.Raft+"@"+m.HTTP)
	}
	return []string{"--bootstrap", strings.Join(members, ",")}
}

func join(machines ...*machine) []string { return []string{"--join", urls(machines)} }

func urls(machines []*machine) string {
	var list []string
	for _, m := range machines {
		list = append(list, m.URL())
	}
	return strings.Join(list, ",")
}

// where returns the machines for which a condition holds.
func (s *site) where(holds func(*machine) bool) (found []*machine) {
	for _, m := range s.machines {
		if holds(m) {
			found = append(found, m)
		}
	}
	return found
}

// inUse returns the machines that run or should run.
func (s *site) inUse() []*machine {
	return s.where(func(m *machine) bool { return !m.retired || m.Running() })
}

// start starts a node unless it runs. It returns when the process responds or has ended.
func (s *site) start(m *machine) {
	if m.Running() {
		return
	}
	m.Serve(m.flags...)
	await.Until(s.t, m.name+" answers or ends", func() bool {
		status, _ := m.send("GET", "/healthz", "")
		return status != 0 || !m.Running()
	})
}

func (s *site) stop(m *machine) {
	if m.Running() {
		m.Signal(syscall.SIGTERM)
		m.Exited()
	}
}

// emptyDir gives the machine a new data directory, and keeps the old one.
func (s *site) emptyDir(m *machine) { m.Dir = filepath.Join(s.dir, s.unique("data")) }

// command runs the binary. ok says that it has exited with 0.
func (s *site) command(args ...string) (stdout string, ok bool) {
	cmd := exec.Command(localnode.Binary(s.t), args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if stderr.Len() > 0 {
		s.t.Logf("  runlog %s: %v: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), err == nil
}

// ask runs a command with all addresses.
func (s *site) ask(args ...string) (stdout string, ok bool) {
	return s.command(append(args, "--server", urls(s.inUse()))...)
}

// write creates a job through one node. It returns the id, or "" if the write was not acknowledged.
func (s *site) write(m *machine) string {
	view, run := m.view(), s.unique("job")
	if view.Leader == "" || view.ClusterID == "" {
		return ""
	}
	body := fmt.Sprintf(`{"runId":%q,"agent":"billing","keepWaiting":true}`, run)
	if status, _ := m.send("POST", "/v1/runs", body); status != http.StatusCreated {
		return ""
	}
	s.written[run] = view.ClusterID
	return run
}

// finding is a warning or a problem of doctor.
type finding struct{ Level, Subject, Text, Next string }

// doctor returns the findings about the cluster. ok says that the command has exited with 0.
func (s *site) doctor() (findings []finding, ok bool) {
	out, ok := s.ask("doctor", "-o", "json")
	var report struct{ Findings []finding }
	s.must(json.Unmarshal([]byte(out), &report))
	for _, f := range report.Findings {
		if f.Level != "ok" && f.Subject != "open files" {
			findings = append(findings, f)
		}
	}
	return findings, ok
}
