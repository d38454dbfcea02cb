package streams

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/gateway/flow"
	"github.com/runlog/runlog/gateway/replica"
)

// kept adapts a state machine to [Plain].
type kept struct{ *fsm.Machine }

func (k kept) WatchStream(name event.StreamName) flow.Watch { return k.Machine.WatchStream(name) }

// machineLog is a log whose state machine applies each command at once.
type machineLog struct{ m *fsm.Machine }

func (l machineLog) Propose(_ context.Context, c command.Command) (command.Result, error) {
	index := l.m.Applied() + 1
	entry := command.AppendEntry(nil, command.Entry{Time: event.Time(index), Commands: []command.Command{c}})
	return l.m.Apply(&raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: entry}).([]command.Result)[0], nil
}

// A read extends the life of a stream with a TTL, but only after a noticeable part of the TTL.
func TestStreamTouch(t *testing.T) {
	t.Parallel()
	m, err := fsm.Open(fsm.Config{InMemory: true, Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	s := plainStream{&plainStreams{kept{m}, replica.Log{Proposer: machineLog{m}}, &replica.State{Wait: time.Minute}}, "s"}
	seconds := int64(4)
	if _, _, _, err := s.create(t.Context(), &createRequest{contentType: "text/plain", ttlSeconds: &seconds}); err != nil {
		t.Fatal(err)
	}
	v, err := s.head(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for idle, touches := range map[int64]bool{0: false, 499: false, 500: true, 3999: true} {
		before := m.Applied()
		v.IdleMs = idle
		if err := s.touch(t.Context(), &v); err != nil {
			t.Fatal(err)
		}
		if (m.Applied() > before) != touches {
			t.Errorf("idle for %d ms: touched %v", idle, !touches)
		}
	}
}
