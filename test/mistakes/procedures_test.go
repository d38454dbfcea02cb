//go:build e2e

package mistakes

import (
	"path/filepath"
	"slices"

	"github.com/runlog/runlog/internal/test/await"
)

// step is one instruction of a guide.
type step struct {
	name   string
	do     func()
	starts *machine // set if the step starts a node
}

// procedures prepare a site, and return the steps of a guide.
var procedures = map[string]func(*site) []step{
	"create": func(s *site) []step {
		return s.startWithList(s.install("n1"), s.install("n2"), s.install("n3"))
	},
	"grow": func(s *site) []step {
		n1, n2, n3 := s.running("n1")[0], s.install("n2"), s.install("n3")
		return []step{
			s.stopping(n1), s.moving(n1), s.configuring(n1, bootstrap, n1), s.starting(n1), s.waiting(n1),
			s.configuring(n2, join, n1), s.starting(n2), s.configuring(n3, join, n1), s.starting(n3), s.waiting(n2, n3),
			s.configuring(n1, join, n2, n3),
		}
	},
	"list, single node first": func(s *site) []step {
		n1 := s.running("n1")[0]
		return append([]step{s.stopping(n1)}, s.startWithList(n1, s.install("n2"), s.install("n3"))...)
	},
	"list, single node last": func(s *site) []step {
		n1, n2, n3 := s.running("n1")[0], s.install("n2"), s.install("n3")
		return []step{
			s.stopping(n1), s.configuring(n2, bootstrap, n1, n2, n3), s.starting(n2), s.configuring(n3, bootstrap, n1, n2, n3), s.starting(n3),
			s.waiting(n2, n3), s.configuring(n1, bootstrap, n1, n2, n3), s.starting(n1), s.waiting(n1),
		}
	},
	"move": func(s *site) []step {
		n := s.running("n1", "n2", "n3")
		return []step{s.stopping(n[0]), s.moving(n[0]), s.configuring(n[0], join, n[1], n[2]), s.starting(n[0]), s.waiting(n[0])}
	},
	"replace": func(s *site) []step {
		n := s.running("n1", "n2", "n3")
		return []step{
			s.stopping(n[0]), s.removing(n[0]), s.emptying(n[0]), s.configuring(n[0], join, n[1], n[2]), s.starting(n[0]), s.waiting(n[0]),
		}
	},
	"add and remove": func(s *site) []step {
		n, n4 := s.running("n1", "n2", "n3"), s.install("n4")
		n[0].retired = true
		return []step{s.configuring(n4, join, n[1]), s.starting(n4), s.waiting(n4), s.removing(n[0]), s.stopping(n[0])}
	},
	"recover": func(s *site) []step {
		n := s.running("n1", "n2", "n3")
		n[1].Kill()
		n[2].Kill()
		n[0].configure(join(n[1], n[2])...) // as in a cluster that has grown
		steps := []step{s.stopping(n[0]), {name: "recover n1", do: func() { s.recover(n[0]) }}, s.starting(n[0]), s.waiting(n[0])}
		for _, m := range n[1:] {
			steps = append(steps, s.emptying(m), s.configuring(m, join, n[0]), s.starting(m))
		}
		return append(steps, s.waiting(n...))
	},
	"restore": func(s *site) (steps []step) {
		old, file := s.running("n1")[0], filepath.Join(s.dir, "all.backup")
		if _, ok := s.ask("backup", "-o", file); !ok {
			s.t.Fatal("no backup")
		}
		old.retired = true
		s.stop(old)
		n := []*machine{s.install("n1"), s.install("n2"), s.install("n3")}
		for _, m := range n {
			steps = append(steps, step{name: "restore " + m.name, do: func() {
				s.command(append([]string{"restore", file, "--keep-keys", "--resume", "--id", m.ID, "--data", m.Dir}, bootstrap(n...)...)...)
			}})
		}
		return append(steps, s.startWithList(n...)...)
	},
}

// running returns the machines of a healthy cluster with one run.
func (s *site) running(ids ...string) []*machine {
	for _, id := range ids {
		s.install(id)
	}
	for _, m := range s.machines {
		m.configure(bootstrap(s.machines...)...)
		s.start(m)
	}
	await.Until(s.t, "the cluster takes a write", func() bool {
		s.first = s.write(s.machines[0])
		return s.first != ""
	})
	for _, m := range s.machines {
		m.WaitReady()
		await.Until(s.t, m.name+" has the run", func() bool { return m.lists(s.first) })
	}
	return slices.Clone(s.machines)
}

func (s *site) startWithList(machines ...*machine) (steps []step) {
	for _, m := range machines {
		steps = append(steps, s.configuring(m, bootstrap, machines...), s.starting(m))
	}
	return append(steps, s.waiting(machines...))
}

func (s *site) starting(m *machine) step {
	return step{name: "start " + m.name, do: func() { s.start(m) }, starts: m}
}

func (s *site) stopping(m *machine) step {
	return step{name: "stop " + m.name, do: func() { s.stop(m) }}
}

func (s *site) configuring(m *machine, flags func(...*machine) []string, list ...*machine) step {
	return step{name: "configure " + m.name, do: func() { m.configure(flags(list...)...) }}
}

// moving gives a node new addresses. If it still runs, a copy of its directory goes to the new machine.
func (s *site) moving(m *machine) step {
	return step{name: "move " + m.name, do: func() {
		if m.Running() {
			s.startCopy(m, join(s.inUse()...))
		} else {
			m.Move()
		}
	}}
}

func (s *site) emptying(m *machine) step {
	return step{name: "empty " + m.name, do: m.Wipe}
}

func (s *site) removing(m *machine) step {
	return step{name: "remove " + m.name, do: func() { s.remove(m.name, s.inUse()) }}
}

// waiting waits for the nodes that run, but the operator goes on even if they do not become ready.
func (s *site) waiting(machines ...*machine) step {
	return step{name: "wait", do: func() {
		if running := s.where(func(m *machine) bool { return m.Running() && slices.Contains(machines, m) }); len(running) > 0 {
			s.command("ready", "--wait", "2s", "--server", urls(running))
		}
	}}
}

func (s *site) recover(m *machine) {
	s.command("cluster", "recover", "--id", m.ID, "--data", m.Dir, "--raft", m.Raft, "--yes")
}
