//go:build e2e

package mistakes

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/localnode"
	"github.com/runlog/runlog/internal/test/tier"
)

func TestMain(m *testing.M) {
	code := m.Run()
	localnode.Discard()
	os.Exit(code)
}

// mistake is a wrong way to do a step.
type mistake struct {
	atStart bool // it fits only a step that starts a node
	do      func(*site, step)
}

// beforeStart returns a mistake that changes a stopped machine, and then starts it.
func beforeStart(change func(*site, *machine)) mistake {
	return mistake{true, func(s *site, st step) {
		change(s, st.starts)
		st.do()
	}}
}

var mistakes = map[string]mistake{
	"none":    {do: func(_ *site, st step) { st.do() }},
	"skipped": {do: func(*site, step) {}},
	"repeated": {do: func(s *site, st step) {
		st.do()
		if st.starts != nil {
			s.stop(st.starts)
		}
		st.do()
	}},
	"old configuration": beforeStart(func(_ *site, m *machine) { m.flags = m.oldFlags }),
	"shorter list":      beforeStart(func(s *site, m *machine) { m.flags = bootstrap(m, s.neighbour(m)) }),
	"swapped configuration": beforeStart(func(s *site, m *machine) {
		other := s.neighbour(m)
		m.ID, m.flags, m.rightFlags = other.ID, other.flags, m.flags
	}),
	"empty directory": beforeStart(func(s *site, m *machine) {
		m.rightDir = m.Dir
		s.emptyDir(m)
	}),
	"wrong directory": beforeStart(func(s *site, m *machine) {
		m.rightDir = m.Dir
		s.copyDir(s.neighbour(m), m)
	}),
	"copied directory": {true, func(s *site, st step) {
		st.do()
		s.waiting(st.starts).do()
		s.startCopy(st.starts, st.starts.flags)
	}},
	"changed address": beforeStart(func(_ *site, m *machine) { m.Move() }),
}

// neighbour returns another machine that is in use.
func (s *site) neighbour(m *machine) *machine {
	all := s.inUse()
	return all[(slices.Index(all, m)+len(all)-1)%len(all)]
}

// copyDir gives one machine a copy of the directory of another one, which stops for that time.
func (s *site) copyDir(from, to *machine) {
	ran := from.Running()
	s.stop(from)
	s.emptyDir(to)
	s.must(os.MkdirAll(from.Dir, 0o700))
	s.must(os.CopyFS(to.Dir, os.DirFS(from.Dir)))
	if ran {
		s.start(from)
	}
}

// startCopy starts a second process of a node, on a new machine.
func (s *site) startCopy(m *machine, flags []string) {
	twin := s.install(m.name)
	twin.flags, twin.retired = flags, true
	s.copyDir(m, twin)
	s.waiting(m).do()
	s.start(twin)
	s.waiting(twin).do()
}

// excuseUnusedDirectory forgets the first run if its only directory is not in use. The run is not lost, but no node can know it.
func (s *site) excuseUnusedDirectory() {
	unused := s.where(func(m *machine) bool { return m.rightDir != "" && m.view().ClusterID != "" })
	if len(unused) > 0 && len(s.where(func(m *machine) bool { return m.lists(s.first) })) == 0 {
		delete(s.written, s.first)
	}
}

// play follows a procedure with a mistake, and checks the laws. choose returns the index of the step that goes wrong.
func play(t *testing.T, procedure, wrong string, choose func([]step) int) {
	t.Parallel()
	s := newSite(t)
	steps := procedures[procedure](s)
	at := choose(steps)
	t.Logf("procedure %q, mistake %q at step %d, %q", procedure, wrong, at, steps[at].name)
	for i, st := range steps {
		if i == at {
			mistakes[wrong].do(s, st)
		} else {
			st.do()
		}
	}
	s.excuseUnusedDirectory()
	s.checkOneCluster()
	s.checkCommands()
	s.followAdvice()
	s.checkOneCluster()
	await.Until(t, "the commands succeed in the healthy cluster", s.checkCommands)
	s.checkRestarts()
	s.checkWrites()
}

// TestUsualMistakes plays the cases that an operator meets first.
func TestUsualMistakes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ procedure, mistake, step string }{
		{"list, single node last", "none", "start n1"},
		{"move", "old configuration", "start n1"},
		{"move", "skipped", "stop n1"},
		{"add and remove", "skipped", "stop n1"},
	} {
		t.Run(fmt.Sprint(c.procedure, " ", c.mistake), func(t *testing.T) {
			play(t, c.procedure, c.mistake, func(steps []step) int {
				return slices.IndexFunc(steps, func(st step) bool { return st.name == c.step })
			})
		})
	}
}

// TestDrawnMistakes draws the procedure, the mistake and the step. It has seeds only in make faults, make fresh and
// make soak.
func TestDrawnMistakes(t *testing.T) {
	t.Parallel()
	usual := 0
	if tier.SeedOffset != 0 {
		usual = 2
	}
	for _, seed := range tier.Seeds(usual, 80) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			procedure := draw(r, slices.Sorted(maps.Keys(procedures)))
			wrong := draw(r, append(slices.Sorted(maps.Keys(mistakes)), "skipped", "skipped")) // it fits the most steps
			play(t, procedure, wrong, func(steps []step) int {
				for {
					if at := r.IntN(len(steps)); steps[at].starts != nil || !mistakes[wrong].atStart {
						return at
					}
				}
			})
		})
	}
}

func draw(r *rand.Rand, names []string) string { return names[r.IntN(len(names))] }
