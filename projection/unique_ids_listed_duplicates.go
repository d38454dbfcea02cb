package projection

import (
	"bytes"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// duplicateFinder finds the messages that a list has twice.
type duplicateFinder struct {
	ids         *uniqueIDs
	snapshot    bool                   // the list is a snapshot, and not an input
	last        map[string]keptMessage // by id
	lackResults map[string]int         // how many calls wait for their results, by [pairingID]
	turn        int                    // how many messages of the user were kept
	repeats     bool                   // the previous message was a duplicate
}

type keptMessage struct {
	raw  []byte
	turn int
}

// isDuplicate reports whether the next message has the same bytes as the last one with its id. But two calls with one id can have
// equal arguments, and get equal results. So a further call is no duplicate, nor is the first result of a call.
func (d *duplicateFinder) isDuplicate(m listedMessage) bool {
	id, call := string(jsonbytes.KeyBytes(m.id)), pairingID(d.ids, m.resultOf)
	isFirstResult := d.lackResults[call] > 0
	isEqual := m.id != nil && bytes.Equal(d.last[id].raw, m.raw)
	d.repeats = isEqual && (d.ids.level15 || !isFirstResult) && !d.isFurtherCall(m, d.last[id])
	if d.repeats {
		return true
	}
	if m.role == chat.RoleUser {
		d.turn++
	}
	put(&d.last, id, keptMessage{m.raw, d.turn})
	if isFirstResult {
		d.lackResults[call]--
	}
	d.addCalls(m.calls)
	return false
}

// addCalls lets the calls of a message wait, in place of earlier calls with their ids.
func (d *duplicateFinder) addCalls(calls [][]byte) {
	for _, id := range calls {
		delete(d.lackResults, pairingID(d.ids, id))
	}
	for _, id := range calls {
		if key := pairingID(d.ids, id); d.lackResults[key] == 0 || pairsInOrder(d.ids, key) {
			put(&d.lackResults, key, d.lackResults[key]+1)
		}
	}
}

// isFurtherCall reports whether m has another call than the equal message before it. As in a stream, a call that comes again after
// its result is a new one. But some servers list everything twice. So if the conversation has only one call with the id, it takes
// a new turn to show another. A client's input is believed about calls that the conversation lacks.
func (d *duplicateFinder) isFurtherCall(m listedMessage, equal keptMessage) bool {
	if len(m.calls) == 0 || d.ids.level18 {
		return false
	}
	call := string(jsonbytes.KeyBytes(m.calls[0]))
	canShareID := m.key == call || d.ids.reused[idKey{messageIDs, m.key}] != nil
	isInNewTurn := d.turn > equal.turn && !d.repeats
	isUnseen := !d.snapshot && !d.ids.isUsed(callIDs, call)
	return canShareID && d.lackResults[call] == 0 && (pairsInOrder(d.ids, call) || isInNewTurn || isUnseen)
}
