package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/rawjson"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/offline"
)

// This file creates the data for `runlog bench search`: three data directories with many copies of recorded runs.

// readRecorded returns the events of each recorded run.
func readRecorded(path string) (runs [][]event.Event, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for lines := json.NewDecoder(f); ; {
		var line struct{ Events []json.RawMessage }
		if err := lines.Decode(&line); err == io.EOF && len(runs) > 0 {
			return runs, nil
		} else if err != nil || len(line.Events) == 0 {
			return nil, fmt.Errorf("%s: run %d: %w", path, len(runs)+1, cmp.Or(err, errors.New("it has no events")))
		}
		events, err := withoutRunIDs(line.Events)
		if err != nil {
			return nil, fmt.Errorf("%s: run %d: %w", path, len(runs)+1, err)
		}
		runs = append(runs, events)
	}
}

// withoutRunIDs returns a run's events up to its end, without the ids of the run and its thread.
func withoutRunIDs(recorded []json.RawMessage) (events []event.Event, err error) {
	for _, raw := range recorded {
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(raw, &fields); err != nil {
			return nil, err
		}
		typ := string(fields["type"])
		if strings.HasPrefix(typ, `"RUN_`) {
			delete(fields, "runId")
			delete(fields, "threadId")
			if raw, err = rawjson.Marshal(fields); err != nil {
				return nil, err
			}
		}
		e, err := event.ParseEvent(raw)
		if err != nil {
			return nil, err
		}
		if events = append(events, e); typ == `"RUN_FINISHED"` || typ == `"RUN_ERROR"` {
			break
		}
	}
	return events, nil
}

func recordedID(i int) event.RunID { return event.RunID(fmt.Sprint("recorded-", i)) }

// uniqueWords returns words that only one run has. Without them, repeated runs would have an unusually small index.
func uniqueWords(run int) []string {
	random, words := rand.New(rand.NewPCG(uint64(run), 0)), make([]string, 30)
	for i := range words {
		words[i] = fmt.Sprintf("%012x", random.Uint64()>>16)
	}
	return words
}

// withUniqueWords returns the events of a recorded run with one more message before its end.
func withUniqueWords(events []event.Event, run int) ([]event.Event, error) {
	raw := fmt.Appendf(nil, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"own-words","delta":%q}`, strings.Join(uniqueWords(run), " "))
	message, err := event.ParseEvent(raw)
	return slices.Insert(slices.Clone(events), len(events)-1, message), err
}

// createData creates the data of three nodes with the runs and their index, unless c.Data has them. It computes one state and
// copies it, which is many times faster than appends to a cluster.
func (c *searchCmd) createData(ctx context.Context, recorded [][]event.Event) error {
	// The file mark has the flags with which the data was created. It is written last, so it also shows that the data is whole.
	mark, want := filepath.Join(c.Data, "recorded-runs"), fmt.Sprintf("--runs %d --thread-runs %d", c.Runs, c.ThreadRuns)
	if has, err := os.ReadFile(mark); err == nil && string(has) == want {
		return nil
	}
	if entries, _ := os.ReadDir(c.Data); len(entries) > 0 {
		return fmt.Errorf("%s is not empty, and was not prepared with %s", c.Data, want)
	}
	state := func(node string) string { return filepath.Join(c.Data, node, "state") }
	index, err := c.writeState(ctx, state("n1"), recorded)
	if err != nil {
		return err
	}
	cluster := datadir.Cluster{ClusterID: datadir.NewID(), Members: []datadir.Member{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}}}
	for i := range cluster.Members {
		if cluster.Members[i].Raft, err = freeport.Addr(); err != nil {
			return err
		}
	}
	for i, m := range cluster.Members {
		dir := filepath.Join(c.Data, m.ID)
		if i > 0 {
			err = os.CopyFS(state(m.ID), os.DirFS(state("n1")))
		}
		if err == nil {
			err = offline.Seed(offline.SeedConfig{Dir: dir, NodeID: m.ID, Members: cluster.Members, ClusterID: cluster.ClusterID, Index: index, Term: 1})
		}
		if err = cmp.Or(err, cluster.Write(dir)); err != nil {
			return err
		}
	}
	return os.WriteFile(mark, []byte(want), 0o600)
}

// runsPerEntry is how many runs one log entry creates. They all start in the same millisecond, that of the entry.
const runsPerEntry = 10

// writeState writes a state with the runs and their index, and returns its last log index.
func (c *searchCmd) writeState(ctx context.Context, dir string, recorded [][]event.Event) (index uint64, err error) {
	state, err := fsm.Open(fsm.Config{Dir: dir, FlushTimeout: time.Hour, Fatal: func(error) {}}) // after a failure, Apply panics
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	// Go back one millisecond for each run, so that no run starts in the future.
	began := event.Time(time.Now().UnixMilli() - int64(c.Runs))
	commands := []command.Command{command.LeaderStart{Term: 1, ClusterID: datadir.NewID()}, command.RaiseLevel{Level: event.LevelCurrent}}
	for i := 0; i < c.Runs && ctx.Err() == nil; i++ {
		events, err := withUniqueWords(recorded[i%len(recorded)], i)
		if err != nil {
			return 0, err
		}
		commands = append(commands,
			command.CreateRun{Run: recordedID(i), Thread: event.ThreadID(fmt.Sprint("thread-", i/c.ThreadRuns)), Grammar: event.GrammarLenient},
			&command.Append{Run: recordedID(i), Events: events})
		if (i+1)%runsPerEntry == 0 || i+1 == c.Runs {
			index++
			applied.Entry{Index: index, Term: 1, Data: command.AppendEntry(nil, command.Entry{Time: began + event.Time(i), Commands: commands})}.ApplyTo(state)
			commands = commands[:0]
		}
	}
	if err := cmp.Or(ctx.Err(), state.Flush(ctx)); err != nil {
		return 0, err
	}
	return index, state.UpdateIndex(ctx)
}

// removeOpenRuns ends and deletes the runs "bench-…", which the benchmark leaves when it measures appends. Otherwise each later
// search would read them.
func removeOpenRuns(ctx context.Context, cl *client.Client) error {
	end := []event.Event{{Raw: []byte(`{"type":"RUN_ERROR","message":"the measurement has ended"}`)}}
	for run, err := range cl.Runs(ctx, event.RunQuery{Prefix: "bench-"}) {
		if err == nil && !run.Ended {
			_, err = cl.Append(ctx, event.Batch{Run: run.RunID, Producer: &event.Producer{ID: "bench-end"}, Events: end})
		}
		if err == nil {
			err = cl.DeleteRun(ctx, run.RunID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
