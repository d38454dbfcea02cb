package projection

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// uniqueIDs gives every message and every tool call of a conversation a unique id. In this file, a producer is the program that
// wrote the events, a "use" is one message or call that has a given id, and a snapshot is a MESSAGES_SNAPSHOT event.
//
// Producers use ids again. Some model providers restart their call ids with every turn, and some hosts give every
// message the same id. uniqueIDs processes each event before the fold does. If an id is used again for something new,
// uniqueIDs replaces it in the event:
//
//	get_weather:0          the first call with this id
//	get_weather:0--2       the second one of the same run
//	get_weather:0--r5      the first one in the thread's fifth run, if an earlier run has used the id
//
// It also adds missing ids: see unique_ids_missing.go. So the folds and joining clients see only unique ids. Only uniqueIDs decides what an id in
// an event refers to:
//
//   - A message that starts again in its run continues, as in the published client. With another role, it is a new message.
//   - A call that starts again continues until it has a result. After that it is another call.
//   - Everything that starts in a later run is new, except a call without a result that starts again for the same tool.
//   - A result belongs to the call with that id that waits for one. An earlier run can have made this call.
//   - The messages of a snapshot or of an input are those of the conversation, in the same order.
//   - A call in an earlier turn of a snapshot is never a call that the current run has streamed; see [turnIDs].
//
// So each use has two names: the producer's id and its unique id. Both can come back in an event, because hosts and clients read
// transcripts as well as live events. One list of messages can have both kinds, even in a call and its result.
//
// This file has the state, and the methods that find or add ids. The other files unique_ids_*.go call them for each type of
// event, and rewrite the event. transcript_withdrawal.go fills the map withdrawn.
type uniqueIDs struct {
	run      uint64                 // the current run's number in its thread, from 1
	ended    bool                   // it has processed the run's terminal event, so a RUN_STARTED begins the next run
	thinking agui.ThinkingConverter // gives ids to the old THINKING_* events, which have none
	unnamed  unnamedCounts          // numbers the other events and messages without ids
	turn     turnIDs                // the user message and the calls of the current turn
	olderRules
	// differsFromLevel17 says that an id was decided by a rule that level 17 lacks.
	differsFromLevel17 bool
	// hadDuplicateCall says that a list has had a call twice. The rules of level 18 count both: see [EqualsOlder].
	hadDuplicateCall bool

	used   map[uint64]uint64  // by hashed id: the run that first used it. Some have a second entry: see [hashOfInput], [hashOfUnseenCall]
	reused map[idKey][]string // for an id with a renamed use: the unique ids of all its uses, the oldest first

	messages       map[string]*messageUse // what ids refer to in the current run, by [uniqueIDs.useKey]
	calls          map[string]*callUse    // calls of the current run, and calls of earlier runs without a result
	withResult     []string               // the producer's ids of the calls that have got a result in the current run
	aliases        map[string]*callUse    // calls without a result whose id was replaced, by the other ids that refer to them
	results        map[uint64]uint64      // by hash of a tool message's id: the hash of its call
	activities     map[string]string      // the unique ids of activities, by the producer's id
	interruptCalls map[string]string      // by interrupt: its call, if the call's id was replaced
	withdrawn      map[uint64]bool        // hashed unique ids of what was removed from the transcript, as by a retry
}

// idSpace is the range in which ids are unique. A message and a call can have the same id.
type idSpace byte

const (
	messageIDs idSpace = 'm'
	callIDs    idSpace = 'c'
)

type idKey struct {
	space idSpace
	id    string
}

// messageUse is the message of the current run to which its producer's id refers. Text with that id is added to it.
type messageUse struct {
	uniqueID string
	role     chat.Role
	count    int  // how many messages of the run have the id
	ofCall   bool // it was created for the call with the same id, and has nothing else
}

// continuesAs reports whether a START with a role continues the message. Without a role, it continues any text.
func (m *messageUse) continuesAs(r chat.Role) bool {
	return m.role == r || r == chat.RoleNone && m.role <= chat.RoleUser
}

// useKey returns the key of a message in [uniqueIDs.messages]. Reasoning has its own keys, because some servers stream it beside a
// text with the same id.
func (n *uniqueIDs) useKey(id string, r chat.Role) string {
	if r == chat.RoleReasoning && !n.level15 {
		return jsonbytes.AbsentID + id
	}
	return id
}

// callUse is one call.
type callUse struct {
	id        string // the producer's
	uniqueID  string
	owner     string // the call's message; "" if a snapshot has removed the call
	count     int    // how many calls of the run had the same producer's id when it began
	hasResult bool
	name      string // of its tool, or "" if that is unknown
	run       uint64 // the last run that has started it. A call of an input counts as older than the run
}

func (n *uniqueIDs) reset() {
	*n = uniqueIDs{run: 1}
}

// put sets a key of a map, and creates the map if it does not exist. Most runs need only few of the maps in uniqueIDs.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}

// beginRun starts another run. It keeps only the calls without a result.
func (n *uniqueIDs) beginRun(run uint64) {
	n.run, n.ended, n.thinking, n.unnamed, n.turn = run, false, agui.ThinkingConverter{}, unnamedCounts{}, turnIDs{}
	clear(n.messages)
	for _, id := range n.withResult {
		if c := n.calls[id]; c != nil && c.hasResult { // a later call can have the id
			delete(n.calls, id)
		}
	}
	n.withResult = nil
}

// nextRun starts the run after the current one, if the current one has begun: an id was used, or a terminal event was seen.
func (n *uniqueIDs) nextRun() {
	if len(n.used) > 0 || n.ended {
		n.beginRun(n.run + 1)
	}
}

// hashID returns the key of an id in the maps of uniqueIDs.
func hashID(space idSpace, id string) uint64 {
	h := xxhash.Sum64String(id)
	if space == callIDs {
		h = ^h
	}
	return h
}

// hashOfInput returns a second key in [uniqueIDs.used] for a message that came in a run's input. An input counts as older than
// its run, so the normal key has the number of the run before. This key has the number of the run itself, for [uniqueIDs.runOf].
func hashOfInput(id string) uint64 { return hashID(messageIDs, id) + 1 }

// hashOfUnseenCall returns a second key in [uniqueIDs.used] for a call that is known only by its result.
func hashOfUnseenCall(id string) uint64 { return hashID(callIDs, id) + 1 }

// runOf returns the number of the run that has brought the message with a unique id.
func (n *uniqueIDs) runOf(uniqueID string) uint64 {
	return cmp.Or(n.used[hashOfInput(uniqueID)], n.used[hashID(messageIDs, uniqueID)])
}

// allocate is [uniqueIDs.reserve] for a new use of a producer's id.
func (n *uniqueIDs) allocate(space idSpace, id string, count int) (string, int) {
	uniqueID, count := n.reserve(space, id, count)
	n.recordUse(space, id, uniqueID)
	return uniqueID, count
}

// reserve returns a unique id for use number count of id in the current run. If that id is taken, it tries the next
// numbers. It also returns the number that it used.
func (n *uniqueIDs) reserve(space idSpace, id string, count int) (string, int) {
	for ; ; count++ {
		uniqueID := numbered(id, count)
		firstRun, taken := n.used[hashID(space, uniqueID)]
		if taken && firstRun != n.run {
			uniqueID += runMark + strconv.FormatUint(n.run, 10)
			_, taken = n.used[hashID(space, uniqueID)]
		}
		if !taken {
			put(&n.used, hashID(space, uniqueID), n.run)
			return uniqueID, count
		}
	}
}

// recordUse adds a use to those of a producer's id. If the only use has that id itself, [uniqueIDs.used] is enough.
func (n *uniqueIDs) recordUse(space idSpace, id, uniqueID string) {
	key := idKey{space, id}
	uses := n.reused[key]
	if uniqueID == id && (uses == nil || n.level18) {
		return
	}
	// The id itself can be free: a call with a parent takes it only among the calls, so the message of the next call has a suffix.
	if uses == nil && (n.isUsed(space, id) || n.level18) {
		uses = []string{id}
	}
	put(&n.reused, key, append(uses, uniqueID))
}

// These marks begin the suffixes that make an id unique. They contain only characters that model providers allow in ids.
const (
	countMark   = "--"  // before the number of the use
	runMark     = "--r" // before the number of the run
	messageMark = "--m" // only [conversation.resolveID] adds it, so its ids differ from those of uniqueIDs
)

// numbered returns the id for use number count within one run.
func numbered(id string, count int) string {
	if count <= 1 {
		return id
	}
	return id + countMark + strconv.Itoa(count)
}

// withoutSuffix returns the producer's id of a unique id.
func withoutSuffix(id string) string {
	for _, mark := range [...]string{runMark, countMark} {
		if stem := strings.TrimRight(id, "0123456789"); stem != id && strings.HasSuffix(stem, mark) {
			id = strings.TrimSuffix(stem, mark)
		}
	}
	return id
}

// recordAsOlder records an id as used by the run before the current one, unless it is already known. It is for ids that the
// current run has not created, such as those of its input. In run 1 it stores the number 0. The id then counts as used, but
// recording it again in a later run overwrites the 0.
func (n *uniqueIDs) recordAsOlder(space idSpace, id string) {
	if h := hashID(space, id); n.used[h] == 0 {
		put(&n.used, h, n.run-1)
	}
}

func (n *uniqueIDs) isUsed(space idSpace, id string) bool {
	_, ok := n.used[hashID(space, id)]
	return ok
}

// latest returns what an id refers to if the current run has no call or message with this id.
func (n *uniqueIDs) latest(space idSpace, id string) string {
	if uses := n.reused[idKey{space, id}]; len(uses) > 0 {
		return uses[len(uses)-1]
	}
	// A client can send an id with its run's number, which was added because an earlier run had used the id. After that earlier
	// run is purged, the transcript has the id without the number.
	if at := strings.LastIndex(id, runMark); at > 0 && !n.isUsed(space, id) {
		run, err := strconv.ParseUint(id[at+len(runMark):], 10, 64)
		if firstRun, ok := n.used[hashID(space, id[:at])]; ok && err == nil && firstRun == run {
			return id[:at]
		}
	}
	return id
}

// addMessage returns the unique id of a new message. If the id refers to a message of the run already, it goes on doing so.
func (n *uniqueIDs) addMessage(id string, r chat.Role) string {
	m := n.messages[n.useKey(id, r)]
	if m != nil {
		var uniqueID string
		uniqueID, m.count = n.allocate(messageIDs, id, m.count+1)
		return uniqueID
	}
	m = &messageUse{role: r}
	m.uniqueID, m.count = n.allocate(messageIDs, id, 1)
	put(&n.messages, n.useKey(id, r), m)
	return m.uniqueID
}

// startText finds or adds the message to which a text belongs, and returns its unique id. r is chat.RoleNone if the event has no role.
func (n *uniqueIDs) startText(id string, r chat.Role) string {
	m := n.messages[n.useKey(id, r)]
	if m == nil {
		return n.addMessage(id, cmp.Or(r, chat.RoleAssistant))
	}
	if !m.continuesAs(r) && !n.level15 {
		m.uniqueID, m.role = n.addMessage(id, r), cmp.Or(r, chat.RoleAssistant)
	}
	m.ofCall = false
	return m.uniqueID
}

// parent finds or adds the message that a call names as its parent.
func (n *uniqueIDs) parent(id string) *messageUse {
	if n.messages[id] == nil {
		n.addMessage(id, chat.RoleAssistant)
	}
	n.messages[id].ofCall = false
	return n.messages[id]
}

// message returns the unique id of the message to which an id refers. If both reasoning and another message have the id, r chooses.
func (n *uniqueIDs) message(id string, r chat.Role) string {
	if m := n.messages[n.useKey(id, r)]; m != nil {
		return m.uniqueID
	}
	return n.latest(messageIDs, id)
}

// waiting returns the call without a result to which an id refers. id can be the producer's id or the unique one.
func (n *uniqueIDs) waiting(id string) *callUse {
	if c := n.calls[id]; c != nil && !c.hasResult {
		return c
	}
	return n.aliases[id]
}

// call returns the unique id of the call to which an id refers.
func (n *uniqueIDs) call(id string) string {
	if c := n.waiting(id); c != nil {
		return c.uniqueID
	}
	if c := n.calls[id]; c != nil {
		return c.uniqueID
	}
	return n.latest(callIDs, id)
}

// callOfResult is [uniqueIDs.call] for the call that a tool result names. A client can have read that id in the projection of one
// run, where the call has another suffix than in its thread. So if no call has the id, the result belongs to the call that waits
// under the id without its suffix.
func (n *uniqueIDs) callOfResult(id string) string {
	uniqueID := n.call(id)
	if c := n.waiting(withoutSuffix(id)); c != nil && !n.level15 && !n.isUsed(callIDs, uniqueID) {
		return c.uniqueID
	}
	return uniqueID
}

// addCall adds a new call and returns it.
func (n *uniqueIDs) addCall(id string) *callUse {
	c := &callUse{id: id, run: n.run}
	if old := n.calls[id]; old != nil {
		c.count = old.count
	}
	c.uniqueID, c.count = n.allocate(callIDs, id, c.count+1)
	put(&n.calls, id, c)
	n.addAliases(id, c)
	return c
}

// addAliases registers a call under the ids that transcripts show for it, such as c1--2--r5 in the thread's transcript, and c1--2
// in its run's own.
func (n *uniqueIDs) addAliases(id string, c *callUse) {
	for _, uniqueID := range []string{c.uniqueID, numbered(id, c.count)} {
		if uniqueID != id && n.aliases[uniqueID] == nil {
			put(&n.aliases, uniqueID, c)
		}
	}
}

// recordResult records that the call with that unique id has a result.
func (n *uniqueIDs) recordResult(uniqueID string) {
	c := n.aliases[uniqueID]
	if c == nil {
		c = n.calls[uniqueID]
	}
	if c != nil && c.uniqueID == uniqueID {
		if !c.hasResult {
			c.hasResult, n.withResult = true, append(n.withResult, c.id)
		}
		removeAliases(n.aliases, c, n.used[hashID(callIDs, uniqueID)]) // they are only for calls without a result
	}
	if !n.isUsed(callIDs, uniqueID) && !n.level17 {
		put(&n.used, hashOfUnseenCall(uniqueID), n.run)
	}
	n.recordAsOlder(callIDs, uniqueID)
}

// removeAliases undoes addAliases. firstRun is the number of the run that has made the call.
func removeAliases(aliases map[string]*callUse, c *callUse, firstRun uint64) {
	runSuffix := runMark + strconv.FormatUint(firstRun, 10)
	for _, id := range []string{c.uniqueID, strings.TrimSuffix(c.uniqueID, runSuffix)} {
		if aliases[id] == c {
			delete(aliases, id)
		}
	}
}

// owner finds or adds the message that holds a new tool call, and returns its unique id. id is the producer's id of the call. The
// message is the parent that the event names, if that can have calls. Otherwise it is a new message with the call's id, as in
// AG-UI's client.
func (n *uniqueIDs) owner(parent, id, uniqueCallID string) string {
	if parent != "" {
		if m := n.parent(parent); m.role == chat.RoleAssistant {
			return m.uniqueID
		}
	}
	uniqueID, count := n.reserve(messageIDs, uniqueCallID, 1)
	if uniqueCallID != id && !n.isUsed(messageIDs, id) && n.used[hashOfUnseenCall(id)] > 0 {
		// A list can also have the unseen message of the first call with this id. It is as old as that call.
		put(&n.used, hashID(messageIDs, id), n.used[hashID(callIDs, id)])
		n.differsFromLevel17 = true
	}
	if n.level18 {
		recordLevel18Owner(n, id, uniqueCallID, uniqueID)
	} else {
		// In the lists of a client that has read the plain events, the message has the producer's id of the call.
		n.recordUse(messageIDs, id, uniqueID)
	}
	if n.messages[id] == nil {
		put(&n.messages, id, &messageUse{uniqueID: uniqueID, role: chat.RoleAssistant, count: count, ofCall: true})
	}
	return uniqueID
}

// maxResultSearch limits the search for a result to correct, if many results have the same id.
const maxResultSearch = 16

// result finds or adds the message of a tool result, and returns its unique id. id is the producer's message id. If the call already
// has a result with this message id, the new result corrects it, and gets the same unique id.
func (n *uniqueIDs) result(id, uniqueCallID string) string {
	callHash := hashID(callIDs, uniqueCallID)
	uses := n.reused[idKey{messageIDs, id}]
	if len(uses) == 0 && n.results[hashID(messageIDs, id)] == callHash {
		return id
	}
	for i := len(uses) - 1; i >= max(0, len(uses)-maxResultSearch); i-- {
		if n.results[hashID(messageIDs, uses[i])] == callHash {
			return uses[i]
		}
	}
	uniqueID := n.addMessage(id, chat.RoleTool)
	put(&n.results, hashID(messageIDs, uniqueID), callHash)
	return uniqueID
}

// activity finds or adds an activity, and returns its unique id. An activity continues from run to run.
func (n *uniqueIDs) activity(id string) string {
	uniqueID, known := n.activities[id]
	if !known {
		uniqueID, _ = n.allocate(messageIDs, id, 1)
		put(&n.activities, id, uniqueID)
	}
	return uniqueID
}
