package fsm

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event/command"
)

// recordedEntry is a line of a recording: an entry, and what a release has made of it. A new log begins at the index 1.
type recordedEntry struct {
	Index       uint64
	Entry, Hash string // hexadecimal
	Results     json.RawMessage
}

// TestRecordedLogs replays logs that releases have applied. A node replays such entries after an upgrade, and it stops if its hash
// differs from that of the older nodes. So if this test fails, do not record again: the changed rule needs a new level.
func TestRecordedLogs(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/recorded/*.ndjson.zst")
	if err != nil || len(files) == 0 {
		t.Fatal("there are no recordings", err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			file := must(os.Open(name))
			defer file.Close()
			recording := must(zstd.NewReader(file))
			defer recording.Close()
			replayRecording(t, recording)
		})
	}
}

// replayRecording compares the state hash and the results after each entry. It returns the number of entries.
func replayRecording(t *testing.T, recording io.Reader) (entries int) {
	t.Helper()
	m := open(t, "")
	defer func() { m.close(t) }()
	for lines := json.NewDecoder(recording); ; entries++ {
		var was recordedEntry
		if err := lines.Decode(&was); err == io.EOF && entries > 0 {
			return entries
		} else if err != nil {
			t.Fatal(err)
		}
		if was.Index == 1 && entries > 0 {
			m.close(t)
			m = open(t, "")
		}
		log := &raft.Log{Index: was.Index, Term: 1, Type: raft.LogCommand, Data: must(hex.DecodeString(was.Entry))}
		results := m.Apply(log).([]command.Result)
		if _, hash := m.StateHash(); fmt.Sprintf("%016x", hash) != was.Hash || !extendsJSON(asJSON(results), string(was.Results)) {
			t.Fatalf("line %d differs, at level %d\n%v\nrecorded: %s %s\nnow:      %016x %s", entries+1, m.Roster().Level,
				committed{log, must(command.DecodeEntry(log.Data)), results}, was.Hash, was.Results, hash, asJSON(results))
		}
	}
}

// extendsJSON reports whether two values are equal, except for what a later version may add: fields, and advice at the end of
// the reason for a refusal.
func extendsJSON(now, was string) bool {
	var a, b any
	return now == was || json.Unmarshal([]byte(now), &a) == nil && json.Unmarshal([]byte(was), &b) == nil && extends(a, b)
}

func extends(now, was any) bool {
	switch was := was.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		for name, member := range was {
			advises := name == "reason" && strings.HasPrefix(fmt.Sprint(now[name]), fmt.Sprint(member, "; "))
			ok = ok && (advises || extends(now[name], member))
		}
		return ok
	case []any:
		now, ok := now.([]any)
		return ok && slices.EqualFunc(now, was, extends)
	}
	return now == was
}
