package projection

import (
	"fmt"

	"github.com/runlog/runlog/event"
)

// Fold computes a projection. It takes records one after the other, and its current value can be read at any time. Only
// one goroutine can use a Fold.
type Fold interface {
	// Apply processes one record. It never fails: events that AG-UI's published client would ignore or fail at are ignored.
	// The tool history takes durations from step records, if they have their content.
	// Records must come in the order of their offsets. For a thread, the records of several runs follow one another.
	// Apply keeps no reference to r.Raw, which must be valid JSON, nested at most event.MaxDepth deep. For other input
	// the result is undefined, but Apply does not panic.
	Apply(r event.Record)
	// AppendJSON appends the current value to dst: an array of AG-UI messages for KindTranscript, an array of tool
	// calls (toolCalls in the HTTP API) for KindTools, the state for KindState, or an object for KindOutline.
	AppendJSON(dst []byte) []byte
	// Size returns an estimate of the serialised size in bytes. It takes constant time.
	Size() int
	// MarshalBinary returns the complete fold, including open streams. A fold that is restored from it gives the same
	// results as this one. The encoding is deterministic and has a version.
	MarshalBinary() ([]byte, error)
	// UnmarshalBinary replaces the fold with one that MarshalBinary returned for the same kind. It returns [ErrVersion]
	// if the version is another one, and [ErrCorrupt] if the data is damaged. The caller then starts again from the
	// first record. The fold keeps no reference to data.
	UnmarshalBinary(data []byte) error
}

// Kind is the number of a projection. The numbers are persisted in checkpoints and must stay stable.
type Kind uint8

// The projections of a run. The outline has no text: it says when the events were written, for the timeline of the web UI.
const (
	KindTranscript Kind = 1
	KindTools      Kind = 2
	KindState      Kind = 3
	KindOutline    Kind = 4
	// KindLevel15Transcript is the transcript by the rules before [command.LevelSnapshotOrder]: it merges a MESSAGES_SNAPSHOT in the
	// order of the published client, and takes all missing ids for one. The steps of older runs depend on it. It can be used wherever
	// KindTranscript can.
	KindLevel15Transcript Kind = 5
	// KindLevel17Transcript is the same for the rules before [command.LevelOutcomes]: a call that takes the id of an open call
	// continues that call, even if it is for another tool. The message of an unseen call does not reserve its id.
	KindLevel17Transcript Kind = 6
	// KindLevel18Transcript is the same for the rules before [command.LevelSafeDefaults]. They expect that a list of messages has
	// either the producer's ids or those of a transcript, and not both. They also drop a call that equals an earlier one.
	KindLevel18Transcript Kind = 7
)

// IsTranscript reports whether the kind is a transcript, by the present rules or by older ones.
func (k Kind) IsTranscript() bool { return k == KindTranscript || olderRulesOf(k).level18 }

// String returns the kind's name.
func (k Kind) String() string {
	switch k {
	case KindTranscript:
		return "transcript"
	case KindTools:
		return "tools"
	case KindState:
		return "state"
	case KindOutline:
		return "outline"
	case KindLevel15Transcript:
		return "level15-transcript"
	case KindLevel17Transcript:
		return "level17-transcript"
	case KindLevel18Transcript:
		return "level18-transcript"
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// New returns an empty fold. It panics on a kind that does not exist.
func New(kind Kind) Fold {
	switch kind {
	case KindTranscript:
		return newTranscript()
	case KindTools:
		return newTools()
	case KindState:
		return newState()
	case KindOutline:
		return newOutline()
	case KindLevel15Transcript, KindLevel17Transcript, KindLevel18Transcript:
		t := newTranscript()
		t.ids.olderRules = olderRulesOf(kind)
		return t
	}
	panic("projection: no such " + kind.String())
}
