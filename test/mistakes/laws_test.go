//go:build e2e

package mistakes

import (
	"bytes"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/test/await"
)

// read reads a run linearizably.
func (m *machine) read(run string) (status int, body []byte) {
	return m.send("GET", "/v1/runs/"+run+"?consistency=linearizable", "")
}

// writeEverywhere returns the machines that take a write, each with its run.
func (s *site) writeEverywhere() map[*machine]string {
	runs := map[*machine]string{}
	for _, m := range s.inUse() {
		if run := s.write(m); run != "" {
			runs[m] = run
		}
	}
	return runs
}

// isSplit reports whether a node that takes writes lacks the write of another one. It does not trust the ids of clusters.
func (s *site) isSplit() bool {
	runs := s.writeEverywhere()
	for m := range runs {
		for _, run := range runs {
			if status, _ := m.read(run); status == http.StatusNotFound {
				return true
			}
		}
	}
	return false
}

// checkOneCluster checks law 1. A node can stop itself meanwhile, so the split must exist before and after the commands.
func (s *site) checkOneCluster() {
	if !s.isSplit() {
		return
	}
	findings, healthy := s.doctor()
	_, fine := s.ask("cluster", "status")
	if (healthy || fine) && s.isSplit() {
		s.t.Fatalf("two clusters take writes. status succeeds: %t. doctor succeeds: %t, with %q", fine, healthy, findings)
	}
}

// checkRestarts checks law 2, after doctor has reported nothing.
func (s *site) checkRestarts() {
	all := s.inUse()
	if len(all) < 3 {
		s.t.Fatalf("doctor reports nothing, and only %d nodes are left", len(all))
	}
	for _, m := range all {
		s.stop(m)
		await.Until(s.t, "the cluster takes a write without "+m.name, func() bool { return s.write(s.neighbour(m)) != "" })
		s.start(m)
		await.Until(s.t, m.name+" is ready or has ended", func() bool { return m.Ready() || !m.Running() })
		if !m.Running() {
			s.t.Fatalf("doctor has reported nothing, and %s does not start again", m.name)
		}
	}
}

// checkCommands checks law 3 for a command that reads, and for one that changes what it has listed. It reports
// whether both have succeeded.
func (s *site) checkCommands() bool {
	jobs := s.writeEverywhere()
	if len(jobs) == 0 {
		return false
	}
	file := filepath.Join(s.dir, s.unique("backup"))
	_, saved := s.ask("backup", "-o", file)
	if saved {
		if _, ok := s.command("verify", file); !ok {
			s.t.Error("backup has succeeded, and its file is damaged")
		}
	}
	out, ok := s.ask("cancel", "--agent", "billing")
	for m, job := range jobs {
		if status, body := m.read(job); ok && status == http.StatusOK && !bytes.Contains(body, []byte(`"ended":true`)) {
			s.t.Errorf("cancel has succeeded with %q, and %s has the open job %s", out, m.name, body)
		}
	}
	return saved && ok
}

// remove removes a node through some machines, and checks law 3.
func (s *site) remove(id string, through []*machine) {
	if _, ok := s.command("cluster", "remove", id, "--server", urls(through)); !ok {
		return
	}
	for _, m := range through {
		view := m.view()
		if view.Leader == m.ID && slices.ContainsFunc(view.Nodes, func(n client.ClusterNode) bool { return n.ID == id }) {
			s.t.Errorf("the removal of %s has succeeded, and the leader says %+v", id, view)
		}
	}
}

// checkWrites checks the second half of law 4: each node has the writes that no advice has given up.
func (s *site) checkWrites() {
	for _, m := range s.inUse() {
		for run := range s.written {
			status := await.Value(s.t, fmt.Sprint(m.name, " reads ", run), func() int {
				status, _ := m.read(run)
				return status
			}, func(status int) bool { return status == http.StatusOK || status == http.StatusNotFound })
			if status != http.StatusOK {
				s.t.Errorf("%s lacks the acknowledged run %s. The first one is %s", m.name, run, s.first)
			}
		}
	}
}
