package projection

import (
	"bytes"
	"maps"

	"github.com/runlog/runlog/event/scan"
)

// lineup says to which of an id's uses the places in a list refer.
type lineup struct {
	places int // in the list, with this id
	seen   int
	skip   int // uses before the first one in the list
	lacks  int // uses after the last one in the list
	known  int // uses in the conversation
}

// lineups contains the lineups of one list, by id.
type lineups map[idKey]*lineup

func (l lineups) count(space idSpace, id string) {
	key := idKey{space, id}
	if l[key] == nil {
		l[key] = new(lineup)
	}
	l[key].places++
}

// next returns what the next place with an id refers to, or false if it is not in the conversation yet. If the list has
// an id less often than the conversation, the list's beginning is missing, except for [lineup.lacks].
func (l lineups) next(n *naming, space idSpace, id string) (string, bool) {
	key := idKey{space, id}
	at, uses := l[key], n.again[key]
	if at.seen == 0 {
		if at.known = len(uses); at.known == 0 && n.known(space, n.latest(space, id)) {
			at.known = 1
		}
		at.skip = max(0, at.known-at.places-at.lacks)
		for _, name := range uses {
			if name != id && l[idKey{space, name}] != nil {
				at.skip = 0 // the ids in the list are different, so it is clear which uses they are
			}
		}
	}
	i := at.seen + at.skip
	at.seen++
	switch {
	case i >= at.known:
		return "", false
	case len(uses) > 0:
		return uses[i], true
	}
	return n.latest(space, id), true
}

// listed is one message in a list.
type listed struct {
	raw     []byte
	id      []byte
	role    role
	answers []byte   // the call to which a tool message belongs
	calls   [][]byte // ids

	// [renaming.listMessages] sets these.
	name     string // the unique id
	found    bool   // the conversation has had the message
	older    bool   // it has had it before the current run's events
	streamed bool   // the current run has written the only message with this id
}

// readList parses a messages array. It skips messages of an envelope, because they already have the right ids.
func readList(raw []byte) (list []listed, l lineups) {
	l = make(lineups)
	it := scan.Elements(raw)
	for v, ok := it.Next(); ok; v, ok = it.Next() {
		m := readListed(v)
		if m.id == nil {
			continue
		}
		l.count(messageIDs, string(keyBytes(m.id)))
		for _, id := range m.calls {
			l.count(callIDs, string(keyBytes(id)))
		}
		list = append(list, m)
	}
	return list, l
}

// readListed parses a message. The id is empty if nothing in the message needs a unique id.
func readListed(v []byte) listed {
	m := listed{raw: v}
	var calls, answers []byte
	it := scan.Members(v)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		switch string(scan.Text(name)) {
		case "id":
			m.id = value
		case "role":
			m.role = roleNone
			if scan.IsString(value) {
				m.role = roleOf(value[1 : len(value)-1])
			}
		case "toolCalls":
			calls = value
		case "toolCallId":
			answers = value
		case "metadata":
			if scan.Member(value, envelopeMark) != nil {
				return listed{}
			}
		}
	}
	if !scan.IsString(m.id) {
		return listed{}
	}
	if m.role == roleTool && scan.IsString(answers) {
		m.answers = answers
	}
	if m.role == roleAssistant {
		each := scan.Elements(calls)
		for c, ok := each.Next(); ok; c, ok = each.Next() {
			if id := scan.Member(c, "id"); scan.IsString(id) {
				m.calls = append(m.calls, id)
			}
		}
	}
	return m
}

// list gives the messages of a snapshot or of a run's input the ids that they have in the conversation. New messages
// get new ids. In a snapshot they belong to the current run, in an input to earlier ones.
func (r *renaming) list(raw []byte, snapshot bool) {
	list, l := readList(raw)
	list = r.listMessages(list, l, snapshot)
	beginning := 0 // of the current run's turn
	if !snapshot {
		r.turn.noteInput(list)
	} else {
		clear(r.results) // messages that are not in the snapshot are gone
		clear(r.turn.completed)
		if !r.level15 {
			beginning = r.separateTurns(list, l)
		}
	}
	callNames := make(map[string]string) // calls in the list so far
	for i, m := range list {
		if i == beginning {
			maps.DeleteFunc(callNames, func(id, _ string) bool { return r.turn.streamed[id] > 0 && r.waiting(id) != nil })
		}
		r.listCalls(m, l, callNames, snapshot)
		if m.answers != nil && (snapshot || !m.found) { // an input does not change existing messages
			r.listResult(m, callNames, snapshot, i < beginning)
		}
	}
	if snapshot {
		r.leaveCalls(callNames)
	}
}

// listMessages names the messages of a list, and returns them without exact repetitions.
func (r *renaming) listMessages(list []listed, l lineups, snapshot bool) []listed {
	named := list[:0]
	last := make(map[string][]byte) // messages by id
	for _, m := range list {
		id := string(keyBytes(m.id))
		if bytes.Equal(last[id], m.raw) {
			r.leaveOut(m.raw)
			continue
		}
		last[id] = m.raw
		if m.name, m.found = l.next(r.naming, messageIDs, id); !m.found {
			m.name = r.enter(id, m.role, snapshot)
		}
		r.set(m.id, m.name)
		m.older = m.found && r.used[hashID(messageIDs, m.name)] < r.run
		if u := r.messages[id]; snapshot && u != nil && u.name == m.name {
			u.assistant, u.ofCall = m.role == roleAssistant, false
			m.streamed = m.found && m.name == id && l[idKey{messageIDs, id}].places == 1
		}
		named = append(named, m)
	}
	return named
}

// listCalls names the calls of a listed message, and adds them to callNames.
func (r *renaming) listCalls(m listed, l lineups, callNames map[string]string, snapshot bool) {
	for _, c := range m.calls {
		id := string(keyBytes(c))
		call, found := l.next(r.naming, callIDs, id)
		if !found && m.found && !snapshot {
			continue // an input does not change existing messages
		}
		if !found {
			call = r.enterCall(id, m.name, snapshot)
		}
		if snapshot {
			r.restoreCall(call)
		}
		callNames[id] = call
		r.set(c, call)
	}
}

// listResult names the call of a listed result.
func (r *renaming) listResult(m listed, callNames map[string]string, snapshot, inEarlierTurn bool) {
	about := string(keyBytes(m.answers))
	call, isListed := callNames[about]
	switch {
	case isListed:
	case inEarlierTurn:
		call = r.callOfEarlierTurn(about)
	default:
		call = r.callOfResult(about)
	}
	if snapshot && !r.level15 && !m.older && r.calls[about] != nil {
		put(&r.turn.completed, hashID(callIDs, call), true)
	}
	r.answer(call)
	r.set(m.answers, call)
	put(&r.results, hashID(messageIDs, m.name), hashID(callIDs, call))
}

// leaveCalls records which calls have lost their messages, because a snapshot does not contain them.
func (r *renaming) leaveCalls(callNames map[string]string) {
	kept := make(map[string]bool, len(callNames))
	for _, name := range callNames {
		kept[name] = true
	}
	for _, c := range r.calls {
		if !kept[c.name] {
			c.owner = ""
		}
	}
}

// leaveOut removes an element from its array, with the comma before it.
func (r *renaming) leaveOut(v []byte) {
	at := r.place(v)
	r.edits = append(r.edits, edit{bytes.LastIndexByte(r.raw[:at], ','), at + len(v), ""})
}

// enter returns the unique id of a message that appears only in a list.
func (r *renaming) enter(id string, role role, snapshot bool) string {
	if _, known := r.activities[id]; role == roleActivity && !known {
		return r.activity(id)
	}
	if snapshot {
		return r.addMessage(id, role == roleAssistant)
	}
	if !r.known(messageIDs, id) {
		r.note(messageIDs, id)
		put(&r.used, hashOfInput(id), r.run)
		return id
	}
	name, _ := r.unique(messageIDs, id, 2)
	return name
}

// enterCall returns the unique id of a call that appears only in a list. Later events of a run can continue the call.
func (r *renaming) enterCall(id, owner string, snapshot bool) string {
	if snapshot || r.known(callIDs, id) {
		c := r.addCall(id)
		c.owner = owner
		return c.name
	}
	r.note(callIDs, id)
	put(&r.calls, id, &callUse{id: id, name: id, owner: owner})
	return id
}
