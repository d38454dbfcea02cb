package event

import "fmt"

// CodeThreadPurged is the code of [ThreadPurged].
const CodeThreadPurged = "thread_purged"

// ErrThreadPurged is a [ThreadPurged] for errors.Is.
var ErrThreadPurged error = &ThreadPurged{}

// ThreadPurged: retention purged events of a thread that the reader had not seen yet. The reader can continue at Next.
// The events before it are lost for this reader.
type ThreadPurged struct {
	After ThreadCursor `json:"after"` // the reader's position
	Next  ThreadCursor `json:"next"`  // the first position after the gap
}

// Code is thread_purged.
func (*ThreadPurged) Code() string { return CodeThreadPurged }

// Error says where the gap is.
func (e *ThreadPurged) Error() string {
	return fmt.Sprintf("retention purged events after %s; the thread goes on at %s", e.After, e.Next)
}

// Is matches any [ThreadPurged].
func (e *ThreadPurged) Is(t error) bool { return sameCode(e, t) }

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
