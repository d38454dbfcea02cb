package projection

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Models use the ids of tool calls again, and [uniqueIDs] gives each use a unique id. In a MESSAGES_SNAPSHOT ("snapshot"), it matches
// the calls with one id to the known uses in order. That fails if the snapshot has earlier turns that runlog has never seen.
//
// For example, the current run streams the call "a". Then a snapshot has an unknown earlier turn with a call "a" and its result,
// followed by the new call. Matching in order would give the old result to the new call. So this file finds where the current turn
// begins in a snapshot, and gives the calls before it their own unique ids. A turn begins with a user message.

// turnIDs is what [uniqueIDs] knows about the turn of the current run.
type turnIDs struct {
	userMessage string // the unique id of the user's message that begins the turn, or "" until a list has it
	userContent uint64 // a hash of its content, because a snapshot can give it another id

	streamed  map[string]int  // how many calls the run's events have begun, by the producer's id
	continued map[string]int  // 1 if the run's events have started a call again that was still waiting for its result
	listed    map[string]int  // how many further calls of the turn the run's snapshots have had
	completed map[uint64]bool // the run's calls, hashed, whose results are in its newest snapshot
}

// beginAt records the user's message that begins the turn.
func (t *turnIDs) beginAt(m listedMessage) {
	t.userMessage, t.userContent = m.uniqueID, m.contentHash()
}

func (m listedMessage) contentHash() uint64 {
	content := scan.Member(m.raw, "content")
	if scan.IsString(content) {
		content = keyBytes(content)
	}
	return xxhash.Sum64(content)
}

// recordInput takes the user's message of the turn from the first input that has one.
func (t *turnIDs) recordInput(list []listedMessage) {
	for _, m := range slices.Backward(list) {
		if m.role == roleUser && t.userMessage == "" {
			t.beginAt(m)
		}
	}
}

// find returns the index at which the turn begins in a snapshot. If the snapshot lacks the turn's user message, or that is not
// known yet, the turn begins at the last user's message up to the first message that the run has streamed.
func (t *turnIDs) find(list []listedMessage) (beginning int) {
	if at := slices.IndexFunc(list, func(m listedMessage) bool { return m.role == roleUser && m.uniqueID == t.userMessage }); at >= 0 {
		return at
	}
	for at, m := range slices.Backward(list) {
		if m.role == roleUser && t.userMessage != "" && m.contentHash() == t.userContent {
			return at
		}
	}
	clear(t.listed)
	for at, m := range list {
		if m.role == roleUser {
			beginning = at
		}
		if m.streamed {
			break
		}
	}
	if len(list) > 0 && list[beginning].role == roleUser {
		t.beginAt(list[beginning])
	}
	return beginning
}

// countTurnCalls counts the tool calls in the current turn of a snapshot, by id. The turn starts at the index beginning. Messages
// that are older than the run do not count. An id that occurs only outside the turn is in the result too, with the count 0.
func countTurnCalls(list []listedMessage, beginning int) map[string]int {
	counts := make(map[string]int)
	for i, m := range list {
		inTurn := 0
		if i >= beginning && !m.older {
			inTurn = 1
		}
		for _, c := range m.calls {
			counts[string(keyBytes(c))] += inTurn
		}
	}
	return counts
}

// recordTurnCalls records how many calls with an id the turn has in a snapshot; see [countTurnCalls]. A START event may have seemed
// to continue an older call. If the turn has a further call with its id, that event has begun a new call, and wasNew is true.
func (t *turnIDs) recordTurnCalls(id string, inTurn int) (wasNew bool) {
	wasNew = t.continued[id] > 0 && inTurn > t.streamed[id]+t.listed[id]
	if wasNew {
		put(&t.streamed, id, t.streamed[id]+1)
		delete(t.continued, id)
	}
	if further := inTurn - t.streamed[id]; further > t.listed[id] {
		put(&t.listed, id, further)
	}
	return wasNew
}

// separateTurns prepares the occurrences of a snapshot's ids, so that only calls of the current run's turn refer to calls that the run has
// streamed. It returns the index at which that turn begins.
func (n *uniqueIDs) separateTurns(list []listedMessage, l listIDs) int {
	beginning := n.turn.find(list)
	inTurn := countTurnCalls(list, beginning)
	for _, id := range sortedKeys(inTurn) {
		wasNew := n.turn.recordTurnCalls(id, inTurn[id])
		streamed := n.turn.streamed[id]
		if streamed == 0 {
			continue
		}
		at, uses := l[idKey{callIDs, id}], len(n.callUses(id))
		unknown := at.inList - inTurn[id] - (uses - streamed) // calls before the run's own that the conversation lacks
		if n.waiting(id) != nil {
			at.missingAtEnd = streamed + n.turn.listed[id] - inTurn[id]
		} else {
			// No call with this id waits for a result, so none can get a wrong one. Add only as many uses as the list has in excess.
			// A streamed call then keeps its id, even if it stands before the turn's user message.
			unknown = min(unknown, at.inList-uses)
		}
		if wasNew && unknown > 0 { // the new call keeps the unique id, so the older one needs another
			n.insertCall(id, uses-streamed)
			unknown--
		}
		for range unknown {
			n.insertCall(id, 0)
		}
	}
	return beginning
}

// callUses returns the unique ids of the calls with a producer's id that is in use, the oldest first.
func (n *uniqueIDs) callUses(id string) []string {
	if uses := n.reused[idKey{callIDs, id}]; len(uses) > 0 {
		return uses
	}
	return []string{id}
}

// insertCall adds a call of an earlier turn at an index of [uniqueIDs.callUses].
func (n *uniqueIDs) insertCall(id string, at int) {
	uses := slices.Clone(n.callUses(id))
	uniqueID, _ := n.allocate(callIDs, id, len(uses)+1)
	n.reused[idKey{callIDs, id}] = slices.Insert(uses, max(0, at), uniqueID)
}

// callOfEarlierTurn returns the unique id of the call for a result of an earlier turn, if the snapshot lacks that call.
func (n *uniqueIDs) callOfEarlierTurn(id string) string {
	streamed := n.turn.streamed[id]
	if streamed == 0 || n.waiting(id) == nil {
		return n.call(id)
	}
	if len(n.callUses(id)) <= streamed {
		n.insertCall(id, 0)
	}
	uses := n.callUses(id)
	return uses[max(0, len(uses)-streamed-1)]
}

// closesCompleted reports whether an event marks a tool call as interrupted, although a snapshot already has the call's real result.
// The cluster writes such an event when it ends a run, because its rules read no snapshots. The ids in f must be unique already.
func (n *uniqueIDs) closesCompleted(f *eventFields) bool {
	return f.typ == event.TypeToolCallResult && len(n.turn.completed) > 0 && n.turn.completed[hashID(callIDs, string(f.key(fToolCallID)))] &&
		string(scan.Member(f.get(fMetadata), "interrupted")) == "true"
}
