package event

import "github.com/runlog/runlog/event/encoding"

// DeleteThread deletes all runs of a thread and its interrupts. It is rejected (RunActive) while a run of the thread is
// open. It is no error if the thread has no runs. The ids and ordinals of the runs stay used, and a later run of the
// thread gets the next ordinal.
type DeleteThread struct {
	Thread ThreadID
}

// Kind returns the command's number.
func (DeleteThread) Kind() Kind { return KindDeleteThread }

func (c DeleteThread) encode(dst []byte) []byte { return encoding.AppendBytes(dst, c.Thread) }
func decodeDeleteThread(w *wireDecoder) Command { return DeleteThread{Thread: ThreadID(w.Text())} }
