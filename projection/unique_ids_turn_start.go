package projection

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A turn is a user message with all that follows it. A MESSAGES_SNAPSHOT ("snapshot") has the whole conversation, and does not say where
// the turn of the current run begins. This file finds that position, and counts the tool calls of the turn. unique_ids_unseen_turns.go
// needs both to tell the run's calls from older calls with the same id.

// turnIDs is what [uniqueIDs] knows about the turn of the current run.
type turnIDs struct {
	userMessage string // the unique id of the user message that begins the turn, or "" until an input or a snapshot has it
	userContent uint64 // a hash of its content, because a snapshot can give it another id
	resumed     bool   // the input has no user message, so an earlier run has begun the turn. The first snapshot clears this
	// editedTools are those of [editedTools]. A call of one of them counts as a call of an unknown tool, so that it keeps its id.
	editedTools map[string]bool

	// These count tool calls, by the id that the model or framework has given them. Several calls can have the same id.
	streamed  map[string]int // the calls that the run's own events have begun
	listed    map[string]int // the other calls of the turn: snapshots have listed them, but no event of the run has begun them
	earlier   map[string]int // the calls that earlier runs have made in the turn, as far as only snapshots show them
	continued map[string]int // 1 if an event of the run was taken to continue a call that the run had not begun

	// unique_ids_lists.go fills this while it reads a snapshot.
	completed map[uint64]bool // has the hashed unique id of each call of the run whose result is in the newest snapshot
}

// callCount returns how many calls with an id the turn is known to have.
func (t *turnIDs) callCount(id string) int { return t.streamed[id] + t.listed[id] }

// beginAt records the user's message that begins the turn.
func (t *turnIDs) beginAt(m listedMessage) {
	t.userMessage, t.userContent = cmp.Or(m.uniqueID, jsonbytes.AbsentID), m.contentHash()
}

// contentHash returns a hash of the message's content. A JSON string is decoded first, so that its escapes make no difference.
func (m listedMessage) contentHash() uint64 {
	content := scan.Field(m.raw, "content")
	if scan.IsString(content) {
		content = jsonbytes.KeyBytes(content)
	}
	return xxhash.Sum64(content)
}

// recordInput takes the user's message of the turn from the first input that has one.
func (t *turnIDs) recordInput(list []listedMessage) {
	for _, m := range slices.Backward(list) {
		if m.role == chat.RoleUser && t.userMessage == "" {
			t.beginAt(m)
		}
	}
	t.resumed = t.userMessage == ""
}

// withoutEarlierRuns subtracts the calls of earlier runs from the counts of [countTurnCalls]. In a resumed turn, these are the calls
// of the run's first snapshot that it has not streamed.
func (t *turnIDs) withoutEarlierRuns(callsInTurn map[string]int) map[string]int {
	for id, count := range callsInTurn {
		if t.resumed && count > t.streamed[id] {
			put(&t.earlier, id, count-t.streamed[id])
		}
		callsInTurn[id] = max(0, count-t.earlier[id])
	}
	t.resumed = false
	return callsInTurn
}

// find returns the index at which the turn begins in a snapshot. If it has to guess, it keeps the guess for later snapshots.
func (t *turnIDs) find(list []listedMessage) int {
	if at, found := t.findUserMessage(list); found {
		return at
	}
	// The snapshot lacks the known user message, or none is known. So the counts from earlier snapshots may be of another turn.
	clear(t.listed)
	clear(t.earlier)
	at, found := lastUserMessageBeforeRun(list)
	if found {
		t.beginAt(list[at])
	}
	return at
}

// findUserMessage looks for the turn's user message: by its id, or else by its content.
func (t *turnIDs) findUserMessage(list []listedMessage) (index int, found bool) {
	if t.userMessage == "" {
		return 0, false
	}
	for at, m := range list {
		if m.role == chat.RoleUser && m.uniqueID == t.userMessage {
			return at, true
		}
	}
	for at, m := range slices.Backward(list) {
		if m.role == chat.RoleUser && m.contentHash() == t.userContent {
			return at, true
		}
	}
	return 0, false
}

// lastUserMessageBeforeRun finds the last user message up to the first message that the run has streamed. Without one, index is 0.
func lastUserMessageBeforeRun(list []listedMessage) (index int, found bool) {
	for at, m := range list {
		if m.role == chat.RoleUser {
			index, found = at, true
		}
		if m.streamed {
			break
		}
	}
	return index, found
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
			counts[string(jsonbytes.KeyBytes(c))] += inTurn
		}
	}
	return counts
}

// recordTurnCalls records that a snapshot has inTurn calls with an id in the current turn; see [countTurnCalls].
//
// It also corrects a guess. Suppose that an older call "a" still waits for its result, and the run sends TOOL_CALL_START for "a".
// That event is taken to continue the older call. If a snapshot then shows more calls "a" in this turn than are known, the event
// has in fact begun a new call, and wasNew is true.
func (t *turnIDs) recordTurnCalls(id string, inTurn int) (wasNew bool) {
	wasNew = t.continued[id] > 0 && inTurn > t.callCount(id)
	if wasNew {
		put(&t.streamed, id, t.streamed[id]+1)
		delete(t.continued, id)
	}
	if further := inTurn - t.streamed[id]; further > t.listed[id] {
		put(&t.listed, id, further)
	}
	return wasNew
}
