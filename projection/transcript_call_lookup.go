package projection

import (
	"slices"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file looks up a tool call in a transcript. A call has two ids: models use ids again, so the transcript gives each call a
// unique id, which can differ from the original id in the events. See [uniqueIDs].

// Call describes a tool call of a transcript.
type Call struct {
	ID         string // unique in the transcript
	OriginalID string // as the producer wrote it
	Name       string // of the tool
	Arguments  string
	Known      bool // the transcript has the call. Otherwise only the ids are set
	Answered   bool // the call has a result in the transcript, and the newest result does not say that a person denied the call
	Reused     bool // a later call has the same OriginalID
}

// callWith returns a call from the JSON strings of its id and name, and the body of its arguments.
func callWith(id, name string, args []byte) Call {
	return Call{ID: jsonbytes.KeyOf(id), Name: jsonbytes.KeyOf(name), Arguments: string(scan.Text(args))}
}

// CallOfEvent looks up a call by an id as events have it. If several calls have used that id, it returns the call that a new event
// with this id would mean. transcript must come from [New] with KindTranscript.
func CallOfEvent(transcript Fold, id string) Call {
	return CallWithID(transcript, transcript.(*transcriptFold).ids.call(id))
}

// HasMessage reports whether a transcript has a message with this id.
func HasMessage(transcript Fold, id string) bool {
	return transcript.(*transcriptFold).conv.byID[id] != nil
}

// CallWithID looks up a call by its unique id. transcript must come from [New] with KindTranscript.
func CallWithID(transcript Fold, id string) Call {
	t := transcript.(*transcriptFold)
	c := Call{ID: id, OriginalID: id}
	// Find the original id. t.ids.reused has each original id that was used several times, with the unique ids of its uses. The
	// first use keeps the original id, so it needs no change here.
	for key, uses := range t.ids.reused { // in any order: an id is given only once
		if key.space == callIDs && key.id != id && slices.Contains(uses, id) {
			c.OriginalID = key.id
		}
	}
	c.Reused = t.ids.latest(callIDs, c.OriginalID) != id
	if ref, ok := t.conv.calls[id]; ok {
		// jsonbytes.KeyOf and scan.Text decode JSON strings.
		c.Known, c.Name, c.Arguments = true, jsonbytes.KeyOf(ref.call.Name), string(scan.Text(ref.call.Args))
	}
	// Find the call's newest result, from the last message backward.
	for e := t.conv.tail; e != nil; e = e.prev {
		if e.msg.Role == chat.RoleTool && jsonbytes.KeyOf(e.msg.ToolCallID) == id {
			c.Answered = !e.msg.Meta.IsTrue("denied") // a denial does not tell what a tool has done after a later approval
			break
		}
	}
	return c
}
