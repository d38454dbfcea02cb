package datadir

import (
	"encoding/json"
	"path/filepath"

	"github.com/runlog/runlog/internal/durable"
)

// Position names an entry of the log. The zero value names none.
type Position struct {
	Index uint64 `json:"index"`
	// Term is the entry's term, or an earlier one.
	Term uint64 `json:"term"`
}

// Progress has the last committed entry that each other member is known to have had. Its keys are the ids of their data
// directories, so it says nothing about a node that replaces a member.
type Progress map[string]Position

func progressTwins(dir string) durable.Twins {
	return durable.Twins{Path: filepath.Join(dir, "raft", "progress")}
}

// Write stores the progress in dir.
func (p Progress) Write(dir string) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return progressTwins(dir).Write(b)
}

// ReadProgress returns what was stored last. It is empty if there is none, or if it cannot be read.
func ReadProgress(dir string) Progress {
	p := Progress{}
	if b, err := progressTwins(dir).Peek(); err != nil || json.Unmarshal(b, &p) != nil {
		return Progress{}
	}
	return p
}
