package event

import "github.com/runlog/runlog/event/encoding"

// PatchThread merges a JSON merge patch (RFC 7396) into the metadata of a thread. The metadata is kept only as long as the
// thread has a run.
type PatchThread struct {
	Thread ThreadID
	Patch  []byte
}

// Kind returns the command's number.
func (PatchThread) Kind() Kind { return KindPatchThread }

// encode writes: thread; patch bytes.
func (c PatchThread) encode(dst []byte) []byte {
	return encoding.AppendBytes(encoding.AppendBytes(dst, c.Thread), c.Patch)
}

func decodePatchThread(w *wireDecoder) Command {
	return PatchThread{Thread: ThreadID(w.Text()), Patch: w.Bytes()}
}

// CodeThreadNotFound is the code of [ThreadNotFound].
const CodeThreadNotFound = "thread_not_found"

// ErrThreadNotFound is a [ThreadNotFound] for errors.Is.
var ErrThreadNotFound error = &ThreadNotFound{}

// ThreadNotFound: the thread has no runs, so it cannot have metadata.
type ThreadNotFound struct{}

// Code is thread_not_found.
func (*ThreadNotFound) Code() string { return CodeThreadNotFound }

// Error says what to do.
func (*ThreadNotFound) Error() string {
	return "the thread has no runs; create its first run before you set metadata"
}

// Is matches any [ThreadNotFound].
func (e *ThreadNotFound) Is(t error) bool { return sameCode(e, t) }
