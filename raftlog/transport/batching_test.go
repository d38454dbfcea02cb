package transport

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// evenLog has entries of one size. Those after 10,000 have term 2.
type evenLog struct {
	data  []byte
	reads int
}

func (l *evenLog) GetLog(index uint64, entry *raft.Log) error {
	l.reads++
	*entry = raft.Log{Index: index, Term: 1 + index/10_001, Data: l.data}
	return nil
}

func TestFilling(t *testing.T) {
	for name, c := range map[string]struct {
		size             int
		after, committed uint64
		want             int
	}{
		"small entries":          {size: 10, committed: 9000, want: filledEntries},
		"large entries":          {size: 1 << 20, committed: 9000, want: 4},
		"the largest entries":    {size: 16 << 20, committed: 9000, want: 1},
		"only committed entries": {size: 10, after: 5, committed: 100, want: 95},
		"no later term":          {size: 10, after: 9990, committed: 11_000, want: 10},
	} {
		log := &evenLog{data: make([]byte, c.size)}
		args := &raft.AppendEntriesRequest{
			Term: 1, PrevLogEntry: c.after, LeaderCommitIndex: c.committed, Entries: []*raft.Log{{Index: c.after + 1, Data: log.data}},
		}
		(&Filling{Log: log}).fill("n2", args)
		if n := len(args.Entries); n != c.want || log.reads > n || args.Entries[n-1].Index != lastIndex(args) {
			t.Errorf("%s: %d entries after %d reads, want %d", name, n, log.reads, c.want)
		}
	}
}

// slowLink carries 50 entries a second.
type slowLink struct{ Full }

func (slowLink) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) error {
	takes := time.Duration(len(args.Entries)) * time.Second / 50
	if time.Sleep(min(takes, raftIOTimeout)); takes > raftIOTimeout {
		return os.ErrDeadlineExceeded
	}
	return nil
}

func TestFillingOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &Filling{Full: slowLink{}, Log: &evenLog{data: make([]byte, 1000)}}
		for i := range 20 {
			args := &raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: 9000, Entries: []*raft.Log{{Index: 1}}}
			err := f.AppendEntries("n2", "n2", args, nil)
			if i > 0 && err != nil || i > 5 && len(args.Entries) < 100 {
				t.Errorf("message %d has %d entries: %v", i, len(args.Entries), err)
			}
		}
	})
}
