package privatelist

import (
	"bytes"
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// MaxItems limits the length of a list.
const MaxItems = 1 << 20

// Record is a step record of a list.
type Record struct {
	List  string `json:"list"`
	ID    string `json:"id"`
	After string `json:"after"` // the record on whose list it builds, or "" for the empty list

	At  int               `json:"at"` // the length of the earlier list
	Add []json.RawMessage `json:"add"`

	Keep     []Range     `json:"keep"`
	Saves    int         `json:"saves"`    // how often the run had saved outside steps
	Partial  bool        `json:"partial"`  // the run has begun with a list that lacked items
	NeedsRun event.RunID `json:"needsRun"` // the oldest run on which the list can build: see neededRun in fsm/internal/rules
}

// Range is the index of a first item, and the index after the last one.
type Range [2]int

func (r Range) length() int { return r[1] - r[0] }

// ParseRecord returns the record of a list that an event has, or nil. The record shares no memory with the event.
func ParseRecord(raw []byte, list string) *Record {
	if !bytes.Contains(raw, []byte(`"list"`)) || !event.IsStepRecord(raw) {
		return nil
	}
	content := scan.Field(raw, "event")
	if !scan.IsString(scan.Field(content, "list")) {
		return nil
	}
	var r Record
	if json.Unmarshal(content, &r) != nil || r.List != list || !r.isValid() {
		return nil
	}
	return &r
}

func (r *Record) isSave() bool { return r.Keep != nil }

func (r *Record) isValid() bool {
	for _, kept := range r.Keep {
		if kept[0] < 0 || kept[1] < kept[0] || kept[1] > MaxItems {
			return false
		}
	}
	return r.ID != "" && r.isSave() == (r.Add == nil) && r.At >= 0 && r.At <= MaxItems
}

// length returns the number of items in the record's list.
func (r *Record) length() (n int) {
	if !r.isSave() {
		return r.At + len(r.Add)
	}
	for _, kept := range r.Keep {
		n += kept.length()
	}
	return n
}
