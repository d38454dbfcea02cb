package transport

import (
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/raftlog/logstore"
)

// TestMatching sends entries to a node whose log begins after a snapshot of entry 10.
func TestMatching(t *testing.T) {
	t.Parallel()
	entries := func(from, to uint64) (logs []*raft.Log) {
		for i := from; i <= to; i++ {
			logs = append(logs, &raft.Log{Index: i, Term: 2, Type: raft.LogNoop})
		}
		return logs
	}
	for name, c := range map[string]struct {
		log        []*raft.Log
		prev, last uint64
		commit     uint64
		want       []uint64 // previous entry, first and last one sent, commit index
	}{
		"on an empty log":                  {nil, 10, 12, 12, []uint64{0, 11, 12, 12}},
		"from before the snapshot":         {nil, 7, 12, 99, []uint64{0, 11, 12, 12}},
		"all of it included":               {nil, 3, 6, 99, []uint64{0, 0, 0, 6}},
		"after what an answer was lost of": {entries(11, 13), 10, 14, 99, []uint64{0, 11, 14, 14}},
		"on the log":                       {entries(11, 13), 12, 14, 99, []uint64{12, 13, 14, 14}},
		"committed only in part":           {entries(11, 13), 12, 14, 13, []uint64{12, 13, 14, 13}},
		"without new entries":              {entries(11, 13), 12, 12, 13, []uint64{12, 0, 0, 12}},
		"beyond the log":                   {nil, 20, 21, 99, []uint64{20, 21, 21, 21}},
		"a log that reaches back":          {entries(5, 13), 7, 9, 99, []uint64{7, 8, 9, 9}},
		"from before such a log":           {entries(5, 13), 3, 6, 99, []uint64{0, 5, 6, 6}},
	} {
		log, err := logstore.OpenLog(t.TempDir(), logstore.WAL, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if len(c.log) > 0 {
			if err := log.StoreLogs(c.log); err != nil {
				t.Fatal(err)
			}
		}
		m := &Matching{log: log, snapshot: func() uint64 { return 10 }}
		sent := &raft.AppendEntriesRequest{PrevLogEntry: c.prev, PrevLogTerm: 2, Entries: entries(c.prev+1, c.last), LeaderCommitIndex: c.commit}
		a := m.match(sent)
		got := []uint64{a.PrevLogEntry, 0, 0, a.LeaderCommitIndex}
		if n := len(a.Entries); n > 0 {
			got[1], got[2] = a.Entries[0].Index, a.Entries[n-1].Index
		}
		for i := range got {
			if got[i] != c.want[i] {
				t.Errorf("%s: %v, want %v", name, got, c.want)
				break
			}
		}
		if sent.PrevLogEntry != c.prev || len(sent.Entries) != int(c.last-c.prev) {
			t.Errorf("%s: what was sent has changed", name)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
