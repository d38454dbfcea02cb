package projection

import (
	"bytes"
	"slices"
)

// A message of a list usually repeats the message with its id. But many clients make the id of a result from the id of its call,
// and AG-UI's client for .NET uses the same id. Then the message that holds the call has that id, too, and so has the result of
// each earlier call with that id. This file recognises such a result as new, by its call.

// awaitedResults goes through an input, and finds the results for calls that wait.
type awaitedResults struct {
	list      []listedMessage
	lastReply int            // the index of the assistant's last message, or -1
	owners    map[string]int // the index of the newest message so far that has a call, by the call's id
}

func newAwaitedResults(list []listedMessage) awaitedResults {
	a := awaitedResults{list: list, lastReply: -1}
	for i, m := range slices.Backward(list) {
		if m.role == roleAssistant {
			a.lastReply = i
			break
		}
	}
	return a
}

// addCalls records the calls of the message at an index. Call it for each message, in order.
func (a *awaitedResults) addCalls(at int) {
	for _, id := range a.list[at].calls {
		put(&a.owners, string(keyBytes(id)), at)
	}
}

// has reports whether the message at an index is the result of a call that waits. listedCalls has the unique ids of the list's calls
// so far.
func (a *awaitedResults) has(at int, n *uniqueIDs, listedCalls map[string]string) bool {
	m := a.list[at]
	id := string(keyBytes(m.resultOf))
	call := n.waiting(id)
	if call == nil {
		return false
	}
	// The list can lack the call that waits, and have an older one with its id.
	if i, isListed := a.owners[id]; isListed {
		owner := a.list[i]
		return listedCalls[id] == call.uniqueID && (!owner.found || owner.uniqueID == call.owner)
	}
	// A shortened history can begin with an old result.
	return at > a.lastReply
}

// duplicateFinder finds the messages that a list has twice.
type duplicateFinder struct {
	level15     bool
	last        map[string][]byte // messages by id
	lacksResult map[string]bool   // calls by id
}

// isDuplicate reports whether the next message has the same bytes as the last one with its id. The first result after a call is
// no duplicate, because two calls with one id can get equal results.
func (d *duplicateFinder) isDuplicate(m listedMessage) bool {
	id, call := string(keyBytes(m.id)), string(keyBytes(m.resultOf))
	if m.id != nil && bytes.Equal(d.last[id], m.raw) && (d.level15 || !d.lacksResult[call]) {
		return true
	}
	put(&d.last, id, m.raw)
	delete(d.lacksResult, call)
	for _, id := range m.calls {
		put(&d.lacksResult, string(keyBytes(id)), true)
	}
	return false
}
