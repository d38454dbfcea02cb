package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// DeleteThread deletes all runs of a thread and its interrupts. It is rejected (RunActive) while a run of the thread is
// open. It is no error if the thread has no runs. The ids and ordinals of the runs stay used, and a later run of the
// thread gets the next ordinal.
type DeleteThread struct {
	Thread event.ThreadID
}

// Kind returns the command's number.
func (DeleteThread) Kind() Kind { return KindDeleteThread }

func (c DeleteThread) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.Thread) }
func decodeDeleteThread(w *wireDecoder) Command {
	return DeleteThread{Thread: event.ThreadID(w.Text())}
}

// PatchThread merges a JSON merge patch (RFC 7396) into the metadata of a thread. The metadata is kept only as long as the
// thread has a run.
type PatchThread struct {
	Thread event.ThreadID
	Patch  []byte
}

// Kind returns the command's number.
func (PatchThread) Kind() Kind { return KindPatchThread }

// encode writes: thread; patch bytes.
func (c PatchThread) encode(dst []byte) []byte {
	return encoding.AppendBytes(encoding.AppendBytes(dst, c.Thread), c.Patch)
}

func decodePatchThread(w *wireDecoder) Command {
	return PatchThread{Thread: event.ThreadID(w.Text()), Patch: w.Bytes()}
}
