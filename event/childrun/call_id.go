package childrun

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/runlog/runlog/event"
)

// Limits for calls.
const (
	MaxCallsAtOnce = 1000   // that one request creates
	MaxOpenCalls   = 10_000 // of one run
)

// CallID identifies a call in the thread of its caller.
type CallID [8]byte

// CallOf returns the id of the call that the step with this key makes.
func CallOf(key string) CallID {
	sum := sha256.Sum256([]byte(key))
	return CallID(sum[:8])
}

// Thread returns the child's thread. The first run in it has the same id. The result can be longer than an id may be.
func (c CallID) Thread(caller event.ThreadID) event.ThreadID {
	return caller + "/" + event.ThreadID(hex.EncodeToString(c[:]))
}

// IsCallThread reports whether a thread's id has the form that [CallID.Thread] gives it.
func IsCallThread(thread event.ThreadID) bool {
	call := len(thread) - hex.EncodedLen(len(CallID{}))
	return call > 1 && thread[call-1] == '/' && strings.Trim(string(thread[call:]), "0123456789abcdef") == ""
}

// CallerThread returns the thread from which a child's thread was called.
func CallerThread(child event.ThreadID) event.ThreadID {
	return child[:max(0, strings.LastIndexByte(string(child), '/'))]
}

// DeferredCopy returns the id of a call that a retry inherits. A run can defer a child until its own end, for example to clean
// up. Its retry then gets a copy of that child, whose thread follows from this id: see [CallID.Thread].
func DeferredCopy(retry, child event.RunID) CallID {
	return CallOf(string(retry) + "\x00" + string(child))
}
