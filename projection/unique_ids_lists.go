package projection

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Models use the ids of messages and tool calls again, so [uniqueIDs] gives each use of an id a unique id. This file does that for a
// list of messages: a MESSAGES_SNAPSHOT event ("snapshot"), or the input of a run.
//
// Such a list usually repeats a part of the conversation, with the original ids. So its occurrences of an id are matched to the known
// uses, in order. For example, the conversation has the calls "a" and "a--2". In a list with "a" three times, the first two are
// these calls, and the third is new. In a list with "a" only once, it is "a--2", because lists usually lack the oldest messages.
//
// A list can also name a use by its unique id, which it has from a transcript. The original id then stands only for the other uses.
// So in "a", "a--2", "a", the last call is new.
//
// A snapshot can have several turns. The current run's turn begins at the user's message to which the run replies: see [turnIDs].
// A call or a message is "streamed" if the current run's own events have begun it.
//
// An [idRewriter] is a uniqueIDs that also collects the edits to one event. Its method set replaces an id in the event's JSON.

// occurrences matches the occurrences of one id in a list to its uses in the conversation.
type occurrences struct {
	inList         int // how often the list has the id
	seen           int // how many of these were matched so far
	missingAtStart int // uses before the first one in the list
	missingAtEnd   int // uses after the last one in the list

	uses []string // the unique ids that the occurrences can stand for, the oldest first: see [listIDs.align]
}

// listIDs has the occurrences of each id in one list.
type listIDs map[idKey]*occurrences

// count records one more occurrence of an id in the list.
func (l listIDs) count(space idSpace, id string) {
	key := idKey{space, id}
	if l[key] == nil {
		l[key] = new(occurrences)
	}
	l[key].inList++
}

// next moves on to the next occurrence of an id, and returns its unique id, or false if it is not in the conversation yet. If the
// list has an id less often than the conversation, the oldest uses count as missing. For a snapshot, [uniqueIDs.addUnknownCalls]
// can have marked some of the newest uses as missing instead ([occurrences.missingAtEnd]).
func (l listIDs) next(n *uniqueIDs, space idSpace, id string) (string, bool) {
	at := l[idKey{space, id}]
	if at.seen == 0 {
		l.align(n, space, id)
	}
	i := at.seen + at.missingAtStart
	at.seen++
	if i >= len(at.uses) {
		return "", false
	}
	return at.uses[i], true
}

// align finds the uses that the occurrences of an id stand for. Call it at the first occurrence.
func (l listIDs) align(n *uniqueIDs, space idSpace, id string) {
	at, uses := l[idKey{space, id}], n.reused[idKey{space, id}]
	if len(uses) == 0 {
		if only := n.latest(space, id); n.isUsed(space, only) {
			at.uses = []string{only}
		}
		return
	}
	var namesAny, namedBefore bool
	for _, uniqueID := range uses {
		named := l[idKey{space, uniqueID}]
		isNamed := uniqueID != id && named != nil
		if isNamed {
			namesAny, namedBefore = true, namedBefore || named.seen > 0
		}
		if !isNamed || n.level18 {
			at.uses = append(at.uses, uniqueID)
		}
	}
	// In a list with "a" before "a--2", the ids are those of a transcript. Then "a" means the first use, and not the newest.
	if beginsWithFirstUse := namesAny && (!namedBefore || n.level18); !beginsWithFirstUse {
		at.missingAtStart = max(0, len(at.uses)-at.inList-at.missingAtEnd)
	}
}

// listedMessage is one message in a list.
type listedMessage struct {
	raw      []byte
	id       []byte // nil if it has none: see [nameMessages]
	key      string // the id by which it is matched: see [listedMessage.matchingID]
	role     chat.Role
	resultOf []byte   // the call to which a tool message belongs
	calls    [][]byte // ids
	rawCalls [][]byte // the same calls as objects

	// [idRewriter.listMessages] sets these.
	uniqueID string
	found    bool // the message was in the conversation before this list
	older    bool // it was there even before the current run's events
	streamed bool // the current run has streamed it, and it is the only message with this id
}

// readList parses a messages array. It skips the messages that runlog itself has prepared as the history for a new run (an
// "envelope"). These have chat.EnvelopeMark in their metadata, and already have the right ids.
func (n *uniqueIDs) readList(raw []byte) (list []listedMessage, l listIDs) {
	l = make(listIDs)
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		m := readListed(v)
		if m.raw == nil || m.id == nil && n.level15 {
			continue
		}
		if string(m.id) == `""` && !n.level15 {
			m.id = nil
		}
		m.key = m.matchingID(n)
		l.count(messageIDs, m.key)
		for _, id := range m.calls {
			l.count(callIDs, string(jsonbytes.KeyBytes(id)))
		}
		list = append(list, m)
	}
	return list, l
}

// matchingID returns the id by which a listed message is matched to the conversation. That is its own id, with one exception. A
// message that is named after a known call can have a suffix that this conversation lacks, because the client has read it in the
// transcript of one run, or by older rules. Such a message counts as having the producer's id.
func (m listedMessage) matchingID(n *uniqueIDs) string {
	id, call := string(jsonbytes.KeyBytes(m.id)), m.resultOf
	if len(m.calls) > 0 {
		call = m.calls[0]
	}
	if len(n.reused) == 0 || call == nil || n.level18 || n.isUsed(messageIDs, n.latest(messageIDs, id)) {
		return id
	}
	callID := string(jsonbytes.KeyBytes(call))
	original := withoutSuffix(callID)
	if strings.HasPrefix(id, original+countMark) && n.isUsed(callIDs, callID) && n.reused[idKey{messageIDs, original}] != nil {
		return original
	}
	return id
}

// readListed parses a message. It returns the zero value for a message of an envelope.
func readListed(v []byte) listedMessage {
	m := listedMessage{raw: v}
	var calls, resultOf []byte
	it := scan.Fields(v)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		switch string(scan.Text(name)) {
		case "id":
			m.id = value
		case "role":
			m.role = chat.RoleNone
			if scan.IsString(value) {
				m.role = chat.RoleOf(value[1 : len(value)-1])
			}
		case "toolCalls":
			calls = value
		case "toolCallId":
			resultOf = value
		case "metadata":
			if scan.Field(value, chat.EnvelopeMark) != nil {
				return listedMessage{}
			}
		}
	}
	if !scan.IsString(m.id) {
		m.id = nil
	}
	if m.role == chat.RoleTool && scan.IsString(resultOf) {
		m.resultOf = resultOf
	}
	if m.role == chat.RoleAssistant {
		each := scan.Elements(calls)
		for c, ok := each.Next(); ok; c, ok = each.Next() {
			if id := scan.Field(c, "id"); scan.IsString(id) {
				m.calls, m.rawCalls = append(m.calls, id), append(m.rawCalls, c)
			}
		}
	}
	return m
}

// list rewrites the messages of a snapshot or of a run's input, so that they have the ids of the conversation. New messages get
// new ids. In a snapshot they belong to the current run, in an input to earlier ones.
func (r *idRewriter) list(raw []byte, snapshot bool) {
	list, l := r.readList(raw)
	list = r.listMessages(list, l, snapshot)
	beginning := 0 // the index at which the current run's turn begins
	if !snapshot {
		// The input has the user's message that begins the turn.
		r.turn.recordInput(list)
	} else {
		// Messages that are not in the snapshot are gone. So forget the known results: listResult records the listed ones again.
		clear(r.results)
		clear(r.turn.completed)
		if !r.level15 { // the rules before [command.LevelSnapshotOrder] take the whole list as one turn
			// separateTurns also adjusts l, so that only calls of the current turn are matched to streamed calls.
			beginning = r.separateTurns(list, l)
		}
	}
	listedCalls := make(map[string]string) // the unique ids of the list's calls so far, by the id that the list has
	pairing := newResultPairing(r.uniqueIDs, list)
	for i, m := range list {
		if i == beginning {
			r.forgetEarlierCalls(listedCalls, list, beginning)
			pairing.keepOnly(listedCalls)
		}
		pairing.addCalls(i, r.listCalls(m, l, listedCalls, snapshot))
		paired := pairing.next(i)
		if !snapshot && !r.level15 && m.found && pairing.isAwaited(i, paired, listedCalls) {
			m.uniqueID, m.found = r.addListedMessage(string(jsonbytes.KeyBytes(m.id)), m.role, snapshot), false
		}
		if m.id != nil {
			r.set(m.id, m.uniqueID)
		}
		switch {
		case m.resultOf == nil:
		case snapshot:
			r.listResult(m, paired.uniqueID, listedCalls, snapshot, i < beginning)
		case !m.found: // an input does not change existing messages
			r.listResult(m, pairing.callOfNewResult(i, paired), listedCalls, snapshot, false)
		case r.differsFromLevel17:
			r.repeatResult(m)
		}
	}
	if snapshot {
		r.detachMissingCalls(listedCalls)
	}
}

// forgetEarlierCalls prepares listedCalls for the current turn. If a streamed call still has no result, a listed result with its id
// belongs to it, and not to a call of an earlier turn. The exception is an earlier call that lacks its result, if the turn has the
// streamed call, too: a result between the two has come late, for example after a person has filled in a form.
func (r *idRewriter) forgetEarlierCalls(listedCalls map[string]string, list []listedMessage, beginning int) {
	if len(listedCalls) == 0 {
		return
	}
	lacksResult, callsInTurn := make(map[string]bool), countTurnCalls(list, beginning)
	for _, m := range list[:beginning] {
		for _, id := range m.calls {
			lacksResult[string(jsonbytes.KeyBytes(id))] = true
		}
		delete(lacksResult, string(jsonbytes.KeyBytes(m.resultOf)))
	}
	maps.DeleteFunc(listedCalls, func(id, _ string) bool {
		return r.turn.streamed[id] > 0 && r.waiting(id) != nil && !(lacksResult[id] && callsInTurn[id] > 0)
	})
}

// listMessages finds the unique ids of a list's messages, and returns the messages without exact duplicates.
func (r *idRewriter) listMessages(list []listedMessage, l listIDs, snapshot bool) []listedMessage {
	kept := list[:0]
	duplicates := duplicateFinder{ids: r.uniqueIDs, snapshot: snapshot}
	for _, m := range list {
		if duplicates.isDuplicate(m) {
			r.removeElement(m.raw)
			r.uncountCalls(m, l)
			continue
		}
		if m.id == nil {
			kept = append(kept, m)
			continue
		}
		id := string(jsonbytes.KeyBytes(m.id))
		if m.uniqueID, m.found = l.next(r.uniqueIDs, messageIDs, m.key); !m.found {
			m.uniqueID = r.addListedMessage(id, m.role, snapshot)
		}
		// r.used has the number of the run that first used an id, and r.run is the number of the current run.
		m.older = m.found && r.used[hashID(messageIDs, m.uniqueID)] < r.run
		// A snapshot replaces the message to which the id refers in the current run. So the listed role counts now, and the
		// message is no longer only a container that was made for a call (ofCall).
		if u := r.useOf(id, m.uniqueID); snapshot && u != nil {
			u.role, u.ofCall = m.role, false
			m.streamed = m.found && m.uniqueID == id && l[idKey{messageIDs, m.key}].inList == 1
		}
		kept = append(kept, m)
	}
	return kept
}

// uncountCalls undoes [listIDs.count] for the calls of a duplicate. Otherwise they would count as calls of earlier turns.
func (r *idRewriter) uncountCalls(m listedMessage, l listIDs) {
	if r.level18 {
		return
	}
	for _, id := range m.calls {
		l[idKey{callIDs, string(jsonbytes.KeyBytes(id))}].inList--
		r.hadDuplicateCall = true
	}
}

// useOf returns the message of the current run that has both ids, or nil.
func (r *idRewriter) useOf(id, uniqueID string) *messageUse {
	for _, role := range []chat.Role{chat.RoleAssistant, chat.RoleReasoning} {
		if u := r.messages[r.useKey(id, role)]; u != nil && u.uniqueID == uniqueID {
			return u
		}
	}
	return nil
}

// listCalls gives the calls of a listed message their unique ids, adds them to listedCalls, and returns them.
func (r *idRewriter) listCalls(m listedMessage, l listIDs, listedCalls map[string]string, snapshot bool) (calls []listedCall) {
	for i, c := range m.calls {
		id := string(jsonbytes.KeyBytes(c))
		call, found := l.next(r.uniqueIDs, callIDs, id)
		if !found && m.found && !snapshot {
			continue // an input does not change existing messages
		}
		if !found {
			added := r.addListedCall(id, snapshot)
			added.owner, added.name = m.uniqueID, jsonbytes.GoString(scan.Field(scan.Field(m.rawCalls[i], "function"), "name"))
			call = added.uniqueID
		}
		if snapshot {
			// A withdrawn call that a snapshot lists is no longer withdrawn.
			r.restoreCall(call)
		}
		listedCalls[id] = call
		r.set(c, call)
		calls = append(calls, listedCall{id: c, uniqueID: call, isNew: !found})
	}
	return calls
}

// listResult makes a listed result refer to the unique id of its call. paired is that id, or "" if [resultPairing] has found none.
func (r *idRewriter) listResult(m listedMessage, paired string, listedCalls map[string]string, snapshot, inEarlierTurn bool) {
	callID := string(jsonbytes.KeyBytes(m.resultOf))
	call, isListed := listedCalls[callID]
	switch {
	case paired != "":
		call = paired
	case isListed:
	case inEarlierTurn:
		call = r.callOfEarlierTurn(callID)
	default:
		call = r.callOfResult(callID)
	}
	// Record that the snapshot has completed a call of the current run. r.calls has that run's calls, and older ones without a
	// result. A result from before this run does not count.
	if snapshot && !r.level15 && !m.older && r.calls[callID] != nil {
		put(&r.turn.completed, hashID(callIDs, call), true)
	}
	// The call now has a result. r.results says to which call each tool message belongs.
	r.recordResult(call)
	r.set(m.resultOf, call)
	put(&r.results, hashID(messageIDs, m.uniqueID), hashID(callIDs, call))
}

// repeatResult makes a result that an input only repeats refer to its own call. With the producer's id, it would refer to the
// first call with that id, which lacks a result if it was displaced.
func (r *idRewriter) repeatResult(m listedMessage) {
	callHash := r.results[hashID(messageIDs, m.uniqueID)]
	for _, call := range slices.Backward(r.callUses(string(jsonbytes.KeyBytes(m.resultOf)))) {
		if hashID(callIDs, call) == callHash {
			r.set(m.resultOf, call)
			return
		}
	}
}

// detachMissingCalls records which calls have lost their messages, because a snapshot does not contain them.
func (r *idRewriter) detachMissingCalls(listedCalls map[string]string) {
	kept := make(map[string]bool, len(listedCalls))
	for _, name := range listedCalls {
		kept[name] = true
	}
	for _, c := range r.calls {
		if !kept[c.uniqueID] {
			c.owner = ""
		}
	}
}

// removeElement removes an element from its array, with the comma before it.
func (r *idRewriter) removeElement(v []byte) {
	at := r.position(v)
	r.edits = append(r.edits, jsonbytes.Edit{From: bytes.LastIndexByte(r.raw[:at], ','), To: at + len(v)})
}

// addListedMessage returns the unique id of a message that appears only in a list. An activity continues from run to run, so it
// has ids of its own.
func (n *uniqueIDs) addListedMessage(id string, role chat.Role, snapshot bool) string {
	if _, known := n.activities[id]; role == chat.RoleActivity && !known {
		return n.activity(id)
	}
	if snapshot {
		return n.addMessage(id, role)
	}
	// The message is from an input, so it counts as older than the current run. A second key records which run has brought it.
	if !n.isUsed(messageIDs, id) {
		n.recordAsOlder(messageIDs, id)
		put(&n.used, hashOfInput(id), n.run)
		recordUseInInput(n, messageIDs, id)
		return id
	}
	name, _ := n.allocate(messageIDs, id, 2) // the id is taken, so this is at least its second use
	return name
}

// addListedCall adds a call that appears only in a list. Later events of a run can continue the call.
func (r *idRewriter) addListedCall(id string, snapshot bool) *callUse {
	if snapshot {
		return r.addCall(id)
	}
	c := &callUse{id: id, uniqueID: id}
	if r.isUsed(callIDs, id) {
		c = r.addCall(id)
	} else {
		r.recordAsOlder(callIDs, id)
		put(&r.calls, id, c)
		recordUseInInput(r.uniqueIDs, callIDs, id)
	}
	c.run = r.run - 1
	return c
}

// recordUseInInput records the use of an id that an input has brought. An id with a suffix is from the transcript of runs that the
// fold has not seen, as when a run is read without its thread. Other lists can have that use under the producer's id.
func recordUseInInput(n *uniqueIDs, space idSpace, id string) {
	original := withoutSuffix(id)
	if !n.isUsed(space, original) || n.level18 {
		original = id
	}
	n.recordUse(space, original, id)
}
