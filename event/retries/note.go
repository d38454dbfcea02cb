package retries

import (
	"encoding/json"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Key is a field of the metadata of a retry's RUN_STARTED. Its value is a [Note].
const Key = "runlog.retry"

// Note says how a retry continues the failed run. Its JSON is stored.
type Note struct {
	Leftover // transcripts and other projections leave these messages and calls out
	// ByCause is set from [command.LevelEndings] on, and turns on two rules that older retries lack. The step whose failure has made the
	// agent throw always runs again. And sleeps and timeouts that were still open start again.
	ByCause bool `json:"byCause,omitempty"`
	// ByCancel is set from [command.LevelCancelCauses] on, and turns on two more rules. If step A has failed and the program has therefore
	// cancelled step B, then B runs again together with A. And a step that is recorded as the loser of a race keeps its failure
	// or its cancel.
	ByCancel bool `json:"byCancel,omitempty"`
	// RetryKept is an option of the request. Normally a step keeps its outcome if it is unclear whether the agent has gone on
	// without it ([Doubts]). With RetryKept it runs again, also in the children that the retry continues. It needs ByCancel.
	RetryKept bool `json:"retryKept,omitempty"`
	// Forced is the option "force": the retry ignores each [event.RetryObstacle.Forceable] obstacle, also in the children that it
	// continues. It is stored as [event.Run.Forced], and so not in this JSON.
	Forced bool `json:"-"`
	// From is the option "from": a top-level step that runs again with all later ones, even if they have finished. The host gets
	// the records that it would have got if it had taken over when that step first began.
	From string `json:"from,omitempty"`
	// MayPass lets a forced retry bypass later runs of the thread, which would otherwise prevent it. Notes from before [command.LevelIdleRuns] lack it.
	// It is only an input for the plan, so it is not stored.
	MayPass bool `json:"-"`
	// Passed has the bypassed runs, the oldest first. Each has ended without a step, a child, a tool call or a reply.
	Passed []event.RunID `json:"passed,omitempty"`
}

// MaxPassedRuns limits [Note.Passed].
const MaxPassedRuns = 1000

// Leftover has the ids of the messages and calls that a failed run has left unfinished, or has made after [Note.From]. With
// From, an id that several of these calls share is listed once for each. Its JSON is stored.
type Leftover struct {
	Messages []string `json:"messages,omitempty"`
	Calls    []string `json:"calls,omitempty"`
}

// NoteOf returns the note in the RUN_STARTED of a retry. It is the zero value if there is none.
func NoteOf(started []byte) (note Note) {
	_ = json.Unmarshal(scan.Field(scan.Field(started, "metadata"), Key), &note)
	return note
}

// PassedBy returns [Note.Passed] from the RUN_STARTED of a retry.
func PassedBy(started []byte) (runs []event.RunID) {
	note := scan.Field(scan.Field(started, "metadata"), Key)
	list := scan.Elements(scan.Field(note, "passed"))
	for id, ok := list.Next(); ok && scan.IsString(id); id, ok = list.Next() {
		withoutQuotes := id[1 : len(id)-1]
		runs = append(runs, event.RunID(scan.Text(withoutQuotes)))
	}
	return runs
}

// Begins reports whether a RUN_STARTED is that of a retry, whose decisions repeat those of its failed run.
func Begins(started []byte) bool {
	return scan.Field(scan.Field(started, "metadata"), Key) != nil
}
