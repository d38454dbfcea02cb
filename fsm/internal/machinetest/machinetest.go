// Package machinetest gives the tests of the packages in fsm/internal a real machine, and its state.
package machinetest

import (
	"context"
	"errors"
	"math"
	"reflect"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/internal/state"
)

// TB has what [testing.TB] and *rapid.T have in common.
type TB interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
	Context() context.Context
}

// The shortest events that begin and end a run.
const (
	Started  = `{"type":"RUN_STARTED"}`
	Finished = `{"type":"RUN_FINISHED"}`
)

// Machine is a machine without Raft. Its methods end the test after an error.
type Machine struct {
	*fsm.Machine
	State  *state.State
	Config fsm.Config
}

// Config returns settings with which the flusher works only when the test tells it to. The sizes are small, so that short runs
// already get checkpoints and overflow the cache. Without a directory, the machine is in memory.
func Config(dir string) fsm.Config {
	return fsm.Config{Dir: dir, InMemory: dir == "", FlushInterval: time.Hour, CheckpointBytes: 2000, TailCacheBytes: 4 << 10,
		ScanTime: time.Hour, FlushTimeout: time.Hour, Fatal: func(err error) { panic(err) }}
}

// Open opens a machine with the settings of [Config].
func Open(t TB, dir string) *Machine {
	t.Helper()
	return OpenWith(t, Config(dir))
}

// OpenWith opens a machine with other settings.
func OpenWith(t TB, cfg fsm.Config) *Machine {
	t.Helper()
	m, err := fsm.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	// Read the private field by reflection, because a function of fsm that returned the state would make all of it public.
	field := reflect.ValueOf(m).Elem().FieldByName("state")
	if !field.IsValid() || field.Type() != reflect.TypeFor[*state.State]() {
		t.Fatal("fsm.Machine has no field state of type *state.State")
	}
	return &Machine{m, (*state.State)(field.UnsafePointer()), cfg}
}

// OpenCurrent opens a machine in memory, at the level of a new cluster.
func OpenCurrent(t TB) *Machine {
	t.Helper()
	m := Open(t, "")
	m.Do(command.RaiseLevel{Level: event.LevelCurrent})
	return m
}

// Close flushes and closes the machine.
func (m *Machine) Close(t TB) {
	t.Helper()
	if err := m.Machine.Close(); err != nil {
		t.Fatal(err)
	}
}

// Crash ends the machine without a last flush, like a killed process.
func (m *Machine) Crash(t TB) {
	t.Helper()
	m.State.Mu.Lock()
	m.State.StopLocked(errors.New("crashed"))
	m.State.Mu.Unlock()
	m.Close(t)
}

// Do applies commands as the next entry. Its time is 1000 plus its index.
func (m *Machine) Do(commands ...command.Command) []command.Result { return m.DoLater(0, commands...) }

// DoLater is [Machine.Do] with a time that is ms later.
func (m *Machine) DoLater(ms uint64, commands ...command.Command) []command.Result {
	index := m.Applied() + 1
	data := command.AppendEntry(nil, command.Entry{Time: event.Time(1000 + index + ms), Commands: commands})
	return m.Apply(&raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: data}).([]command.Result)
}

// Must is [Machine.Do] for commands that must not be refused.
func (m *Machine) Must(t TB, commands ...command.Command) {
	t.Helper()
	for _, r := range m.Do(commands...) {
		if r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
}

// FlushNow flushes, and waits for the flusher's work after that. The test can then use the state without its lock.
func (m *Machine) FlushNow(t TB) {
	t.Helper()
	if err := m.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.Settle(t)
}

// Settle returns when the flusher has done its current tasks.
func (m *Machine) Settle(t TB) {
	t.Helper()
	if err := m.State.Tasks.Await(t.Context(), m.State.Store, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
}

// Events returns all events of a run.
func (m *Machine) Events(t TB, id event.RunID) (all []string) {
	t.Helper()
	page, err := m.Records(t.Context(), id, 0, math.MaxInt, math.MaxInt)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range page.Records {
		if r.Offset != event.Offset(i) {
			t.Fatalf("record %d where %d was due", r.Offset, i)
		}
		all = append(all, string(r.Raw))
	}
	return all
}

// Event parses an event.
func Event(t TB, raw string) event.Event {
	t.Helper()
	e, err := event.ParseEvent([]byte(raw))
	if err != nil {
		t.Fatalf("%s: %v", raw, err)
	}
	return e
}

// Append returns the command that appends events to a run.
func Append(t TB, run event.RunID, raws ...string) *command.Append {
	t.Helper()
	a := &command.Append{Run: run}
	for _, raw := range raws {
		a.Events = append(a.Events, Event(t, raw))
	}
	return a
}
