//go:build e2e

package mistakes

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/raftlog/datadir"
)

// message is a finding of doctor, or the last words of a node that has stopped itself.
type message struct {
	about *machine // nil: the whole cluster
	text  string
}

// remedies say what the operator does about the words of a message. The first that fits any message is used.
var remedies = []struct {
	words  string
	follow func(*site, message)
}{
	{"check --id and --data", (*site).correctFlags},
	{"another copy of this data directory|stop this process", (*site).stopCopy},
	{"runlog cluster remove.*--join", (*site).replace},
	{"start the node on an empty one", (*site).giveUpNode},
	{"move their data directories away, and start them with --join", (*site).giveUpClusters},
	{"stop it, and take its address from all clients", func(s *site, msg message) {
		if s.stop(msg.about); !msg.about.retired {
			s.rejoin(msg.about)
		}
	}},
	{"with --join (URL )?instead of --bootstrap", func(s *site, msg message) { s.rejoin(msg.about) }},
	{"systemctl status runlog|start the node, and read its log|the next start repairs", func(s *site, msg message) { s.start(msg.about) }},
	{"start the node that has the data, and check its --data", func(s *site, _ message) {
		for _, m := range s.inUse() {
			if s.start(m); m.hasWrongFlags() {
				s.correctFlags(message{about: m})
			}
		}
	}},
	{"start the nodes|start a majority", func(s *site, _ message) {
		for _, m := range s.inUse() {
			s.start(m)
		}
	}},
}

// followAdvice checks law 4. It returns when doctor reports nothing. The operator acts on messages that stay, because
// others come from elections and starts.
func (s *site) followAdvice() {
	var earlier []message
	acts := 0
	await.Value(s.t, "the advice leads to a healthy cluster", func() []message {
		s.waiting(s.machines...).do()
		now := s.messages()
		lasting := slices.DeleteFunc(slices.Clone(now), func(m message) bool { return !slices.Contains(earlier, m) })
		if earlier = now; s.followOne(lasting) {
			earlier = nil
			if acts++; acts > 12 {
				s.t.Fatalf("the advice leads nowhere: %v", now)
			}
		}
		return now
	}, func(left []message) bool { return len(left) == 0 })
}

func (s *site) followOne(messages []message) bool {
	for _, r := range remedies {
		for _, msg := range messages {
			if regexp.MustCompile(r.words).MatchString(msg.text) {
				s.t.Logf("follow %q: %s", r.words, msg.text)
				r.follow(s, msg)
				return true
			}
		}
	}
	return false
}

// messages returns what the operator reads now.
func (s *site) messages() (all []message) {
	for _, m := range s.inUse() {
		if m.Process() != nil && !m.Running() {
			lines := strings.Split(strings.TrimSpace(m.Log()), "\n")
			all = append(all, message{m, strings.Join(slices.DeleteFunc(lines[max(0, len(lines)-5):], isRoutine), " ")})
		}
	}
	findings, _ := s.doctor()
	for _, f := range findings {
		msg := message{text: f.Subject + ": " + f.Text + " → " + f.Next}
		for _, m := range slices.Concat(s.inUse(), s.machines) {
			if msg.about == nil && (f.Subject == m.URL() || f.Subject == "node "+m.name) {
				msg.about = m
			}
		}
		all = append(all, msg)
	}
	return all
}

func isRoutine(line string) bool {
	return strings.Contains(line, "level=INFO") || strings.Contains(line, "level=WARN") || strings.Contains(line, "component=")
}

// kept returns the machines of the cluster that the operator wants to keep. Its data counts most, and then its leader.
func (s *site) kept() []*machine {
	id, best := "", 0
	for _, m := range s.inUse() {
		view, worth := m.view(), 1
		if m.lists(s.first) {
			worth += 2
		}
		if view.Leader != "" {
			worth++
		}
		if view.ClusterID != "" && worth > best {
			id, best = view.ClusterID, worth
		}
	}
	return s.where(func(m *machine) bool { return m.Running() && m.view().ClusterID == id })
}

// rejoin starts a node with the addresses of the others.
func (s *site) rejoin(m *machine) {
	others := slices.DeleteFunc(s.kept(), func(other *machine) bool { return other == m })
	if len(others) == 0 {
		others = []*machine{s.neighbour(m)}
	}
	s.stop(m)
	m.configure(join(others...)...)
	s.start(m)
}

// hasWrongFlags reports whether the operator finds a mistake in --id or --data.
func (m *machine) hasWrongFlags() bool { return m.ID != m.name || m.rightDir != "" }

func (s *site) correctFlags(msg message) {
	m := msg.about
	s.stop(m)
	switch {
	case m.rightDir != "":
		m.Dir, m.rightDir = m.rightDir, ""
	case m.ID != m.name:
		m.ID, m.flags = m.name, m.rightFlags
	default:
		s.emptyDir(m) // the wrong id has claimed the directory
	}
	s.start(m)
}

func (s *site) stopCopy(msg message) {
	if msg.about.hasWrongFlags() {
		s.correctFlags(msg)
		return
	}
	s.stop(msg.about)
	for _, m := range s.where(func(m *machine) bool { return m.name == msg.about.name }) {
		m.retired = !m.Running()
	}
}

// replace replaces a node whose directory is lost.
func (s *site) replace(msg message) {
	m := msg.about
	if m.hasWrongFlags() {
		s.correctFlags(msg)
		return
	}
	s.stop(m)
	kept := s.kept()
	if lost := len(kept) == 1 && kept[0].view().Leader == ""; lost && strings.Contains(msg.text, "runlog cluster recover") {
		s.stop(kept[0])
		s.recover(kept[0])
		s.start(kept[0])
	} else {
		s.remove(m.name, kept)
	}
	s.emptyDir(m)
	s.rejoin(m)
}

func (s *site) giveUpNode(msg message) {
	if msg.about.hasWrongFlags() {
		s.correctFlags(msg)
		return
	}
	s.giveUp(msg, msg.about)
}

func (s *site) giveUpClusters(msg message) {
	kept := s.kept()
	s.giveUp(msg, s.where(func(m *machine) bool {
		return m.view().ClusterID != "" && (m.retired || !slices.Contains(kept, m))
	})...)
}

// giveUp lets nodes join with empty directories. Their writes may be lost only if the message has warned of that.
func (s *site) giveUp(msg message, machines ...*machine) {
	warned := strings.Contains(msg.text, "backup") && regexp.MustCompile("(lose|give up) the writes").MatchString(msg.text)
	for _, m := range machines {
		s.stop(m)
		lost := datadir.ReadCluster(m.Dir).ClusterID
		maps.DeleteFunc(s.written, func(run, cluster string) bool { return warned && cluster == lost && run != s.first })
	}
	for _, m := range machines {
		if !m.retired {
			m.ID = m.name
			s.emptyDir(m)
			s.rejoin(m)
		}
	}
}
