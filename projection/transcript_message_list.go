package projection

import (
	"slices"
	"strconv"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// conversation is the array of a transcript's messages, as a linked list with indexes. AG-UI's published client ("the client")
// searches its array for "the first message with this id", "the first message that owns this call" and "after the tool messages
// that follow it". The indexes make these searches unnecessary. Their keys come from jsonbytes.KeyOf, which decodes an id's JSON string.
//
// An activity is a message that comes from ACTIVITY_* events, and is only for the frontend.
type conversation struct {
	head, tail    *entry
	len           int
	byID          map[string]*entry  // first entry with the id
	calls         map[string]callRef // first call with the id
	hasDuplicates bool               // two messages or two calls have the same id, so the indexes do not have everything
}

// entry is an element of the array. In the transcripts of older runs ([KindLevel15Transcript]), two entries can share one
// message. There, as in the client, a MESSAGES_SNAPSHOT puts one message at each position where its id was. A later change
// then shows at all these positions.
type entry struct {
	msg        *chat.Message
	prev, next *entry
	sequence   *resultSequence // for a tool message or activity: the uninterrupted sequence of such messages to which it belongs
}

// beforeEdit clears the cached hash of the entry's message. Call it before the message or one of its calls changes. It returns e,
// which can be nil.
func (e *entry) beforeEdit() *entry {
	if e != nil {
		e.msg.Hash = 0
	}
	return e
}

// resultSequence is a maximal sequence of adjacent tool messages and activities. A new result is inserted after the last one.
type resultSequence struct{ last *entry }

// callRef is a call and the message that owns it.
type callRef struct {
	owner *entry
	call  *chat.ToolCall
}

func (c *conversation) reset() {
	*c = conversation{byID: make(map[string]*entry), calls: make(map[string]callRef)}
}

// resolveID returns the first of id, id--m2, id--m3 … that is free, or for whose message same is true. In the second case it also
// returns the entry. Ids are JSON strings, and an absent id stays absent.
//
// The events have got unique ids from [uniqueIDs] already. But that sees only events, not this list, so it can give out an id
// that a message here has. This can happen if a snapshot removes the text m1, and m1 later comes back as reasoning. The suffix is
// added only in the transcript. The tool history and live events keep the id, so a connected client has two messages with it.
func (c *conversation) resolveID(id string, same func(*chat.Message) bool) (string, *entry) {
	if id == "" {
		return "", nil
	}
	for name, n := id, 2; ; n++ {
		if e := c.byID[jsonbytes.KeyOf(name)]; e == nil || same(e.msg) {
			return name, e
		}
		// The suffix goes before the closing quote.
		name = id[:len(id)-1] + messageMark + strconv.Itoa(n) + `"`
	}
}

// freeID returns the id for a new message; see [conversation.resolveID].
func (c *conversation) freeID(id string) string {
	id, _ = c.resolveID(id, func(*chat.Message) bool { return false })
	return id
}

// renameDuplicates gives a free id to each message that has the id of an earlier one.
func (c *conversation) renameDuplicates() {
	if !c.hasDuplicates {
		return
	}
	for e := c.head; e != nil; e = e.next {
		if m := e.msg; m.ID != "" && c.byID[jsonbytes.KeyOf(m.ID)].msg != m {
			e.beforeEdit().msg.ID = c.freeID(m.ID)
			c.byID[jsonbytes.KeyOf(m.ID)] = e
		}
	}
}

// push appends m.
func (c *conversation) push(m *chat.Message) *entry {
	prev := c.tail
	e := &entry{msg: m, prev: prev}
	if prev == nil {
		c.head = e
	} else {
		prev.next = e
	}
	c.tail = e
	c.len++
	if m.IsResultOrActivity() {
		if prev != nil && prev.sequence != nil {
			e.sequence = prev.sequence
		} else {
			e.sequence = new(resultSequence)
		}
		e.sequence.last = e
	}
	if key := jsonbytes.KeyOf(m.ID); c.byID[key] == nil {
		c.byID[key] = e
	} else {
		c.hasDuplicates = true
	}
	c.indexCalls(e)
	return e
}

func (c *conversation) indexCalls(e *entry) {
	for _, cl := range e.msg.Calls {
		key := jsonbytes.KeyOf(cl.ID)
		if _, ok := c.calls[key]; !ok {
			c.calls[key] = callRef{e, cl}
		} else {
			c.hasDuplicates = true
		}
	}
}

// insertResult inserts a tool message after the call's owner and after the tool messages and activities that follow the
// owner.
func (c *conversation) insertResult(owner *entry, m *chat.Message) {
	after := owner
	if owner.next != nil && owner.next.sequence != nil {
		after = owner.next.sequence.last
	}
	if after == c.tail {
		c.push(m)
		return
	}
	e := &entry{msg: m, prev: after, next: after.next, sequence: after.sequence}
	if e.sequence == nil {
		e.sequence = new(resultSequence)
	}
	e.sequence.last = e
	after.next, e.next.prev = e, e
	c.len++
	key := jsonbytes.KeyOf(m.ID)
	other := c.byID[key]
	c.hasDuplicates = c.hasDuplicates || other != nil
	if other == nil || e.before(other) {
		c.byID[key] = e
	}
}

// before reports whether e comes before o. It searches the list, but it is called only for repeated ids.
func (e *entry) before(o *entry) bool {
	for n := e.next; n != nil; n = n.next {
		if n == o {
			return true
		}
	}
	return false
}

// addCall appends a new call to e's message.
func (c *conversation) addCall(e *entry, cl *chat.ToolCall) {
	e.msg.HasCalls = true
	e.msg.Calls = append(e.msg.Calls, cl)
	c.calls[jsonbytes.KeyOf(cl.ID)] = callRef{e, cl}
}

// remove removes e's message, which must be neither a result nor an activity, and must have no calls. It returns the
// size of what it has removed.
func (c *conversation) remove(e *entry) (bytes int) {
	// The code below only unlinks an entry from its predecessor. Build the whole list again if there is no predecessor, if
	// another message can have the id, or if the entry separates two result sequences.
	if c.hasDuplicates || e.prev == nil || e.prev.sequence != nil && e.next != nil && e.next.sequence != nil {
		return c.removeAll(func(m *chat.Message) bool { return m == e.msg }) // the indexes change, or two result sequences become one
	}
	e.prev.next = e.next
	if e.next != nil {
		e.next.prev = e.prev
	} else {
		c.tail = e.prev
	}
	c.len--
	delete(c.byID, jsonbytes.KeyOf(e.msg.ID))
	return e.msg.Size()
}

// removeCall removes a call from its message. If the call has results, it removes them too, and returns their size.
func (c *conversation) removeCall(ref callRef) (bytes int) {
	m, key := ref.owner.msg, jsonbytes.KeyOf(ref.call.ID)
	m.Calls = deleteLast(m.Calls, ref.call)
	m.HasCalls = len(m.Calls) > 0
	delete(c.calls, key)
	isResult := func(m *chat.Message) bool { return m.Role == chat.RoleTool && jsonbytes.KeyOf(m.ToolCallID) == key }
	for e := ref.owner; e != nil; e = e.next {
		if isResult(e.msg) {
			return c.removeAll(isResult)
		}
	}
	if c.hasDuplicates {
		c.rebuild(c.list()) // another call can have the id
	}
	return 0
}

// removeAll removes the messages that match, and returns their size. It builds the array and its indexes again.
func (c *conversation) removeAll(match func(*chat.Message) bool) (bytes int) {
	c.rebuild(slices.DeleteFunc(c.list(), func(m *chat.Message) bool {
		if !match(m) {
			return false
		}
		bytes += m.Size()
		return true
	}))
	return bytes
}

// rebuild replaces the array.
func (c *conversation) rebuild(msgs []*chat.Message) {
	c.reset()
	for _, m := range msgs {
		c.push(m)
	}
}

// replace makes m the message of e.
func (c *conversation) replace(e *entry, m *chat.Message) {
	old := e.msg
	e.msg = m
	// The result sequences change, or the index has calls that are gone.
	if old.IsResultOrActivity() != m.IsResultOrActivity() || len(old.Calls) > 0 {
		c.rebuild(c.list())
	}
}

func (c *conversation) list() []*chat.Message {
	msgs := make([]*chat.Message, 0, c.len)
	for e := c.head; e != nil; e = e.next {
		msgs = append(msgs, e.msg)
	}
	return msgs
}

// entryOf returns the first entry with a message of the array.
func (c *conversation) entryOf(m *chat.Message) *entry {
	e := c.byID[jsonbytes.KeyOf(m.ID)]
	for e.msg != m {
		e = e.next
	}
	return e
}
