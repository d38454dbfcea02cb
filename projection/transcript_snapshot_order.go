package projection

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A MESSAGES_SNAPSHOT lists the messages of a conversation, and its order counts. But some existing messages stay although it does
// not list them, such as reasoning. This file finds their positions:
//
//	existing:  reasoning reply
//	snapshot:  user reply
//	result:    user reasoning reply
//
// The published AG-UI client has another rule: it appends the messages that are new to it. That suits a frontend, which has
// the user's message before the run begins. But a log can first see that message in the snapshot, after the reply.

// inSnapshotOrder returns the conversation after a snapshot. omitted decides which unlisted messages stay. ids knows from which run
// each message comes.
func (c *conversation) inSnapshotOrder(snapshot []*chat.Message, omitted *omissions, ids *uniqueIDs) []*chat.Message {
	listed, positions := c.listedMessages(snapshot)
	existing := c.list()
	stays := func(m *chat.Message) bool {
		_, isListed := positions[jsonbytes.KeyOf(m.ID)]
		return !isListed && omitted.keeps(m)
	}
	if !slices.ContainsFunc(existing, stays) {
		return listed
	}
	merge := snapshotMerge{ids: ids, listed: listed, stays: stays}
	merge.match(existing, positions)
	return merge.insertUnlisted(existing)
}

// listedMessages returns the messages that a snapshot puts into the conversation, and their positions by id.
func (c *conversation) listedMessages(snapshot []*chat.Message) (listed []*chat.Message, positions map[string]int) {
	positions = make(map[string]int, len(snapshot))
	for _, m := range snapshot {
		key := jsonbytes.KeyOf(m.ID)
		_, repeated := positions[key]
		switch e := c.byID[key]; {
		// An envelope is the shortened transcript that a new run gets. Its copy of a message adds nothing if the original is gone, or
		// is listed already.
		case m.IsFromEnvelope() && (e == nil || repeated):
			continue
		case m.IsFromEnvelope(): // it stands for the message that it repeats
			m = e.msg
		case e != nil:
			// A message from a frontend stays marked as untrusted, even if its copy in the snapshot lacks the mark.
			inheritUntrusted(m, e.msg)
		}
		positions[key] = len(listed)
		listed = append(listed, m)
	}
	return listed, positions
}

// snapshotMerge puts the unlisted messages that stay between the messages of a snapshot.
type snapshotMerge struct {
	ids    *uniqueIDs
	listed []*chat.Message          // the messages of the snapshot
	stays  func(*chat.Message) bool // whether an existing message stays although it is not listed

	positions        map[*chat.Message]int // for each existing message that the snapshot has: its index in listed
	afterUserMessage []int                 // see [snapshotMerge.findUserMessages]
}

// match finds the existing messages in the snapshot: by their ids, or else by their content. Some servers create new ids for
// each snapshot. Equal messages are matched from the end, because the log can lack the beginning of the conversation.
func (s *snapshotMerge) match(existing []*chat.Message, byID map[string]int) {
	s.positions = make(map[*chat.Message]int, len(existing))
	isOld := make([]bool, len(s.listed))
	for _, m := range existing {
		if at, ok := byID[jsonbytes.KeyOf(m.ID)]; ok {
			s.positions[m], isOld[at] = at, true
		}
	}
	byContent := make(map[contentKey][]int)
	for at, m := range s.listed {
		if !isOld[at] {
			key := contentKeyOf(m)
			byContent[key] = append(byContent[key], at)
		}
	}
	for _, m := range slices.Backward(existing) {
		if _, found := s.positions[m]; found || s.stays(m) {
			continue
		}
		key := contentKeyOf(m)
		if equal := byContent[key]; len(equal) > 0 {
			at := equal[len(equal)-1]
			s.positions[m], isOld[at], byContent[key] = at, true, equal[:len(equal)-1]
		}
	}
	s.findUserMessages(isOld)
}

// findUserMessages fills s.afterUserMessage. For each position in s.listed, it looks at the new messages from there up to the
// next old one. The value is the position after the last user message among them, or the same position if there is none.
// isOld says which listed messages existed before.
func (s *snapshotMerge) findUserMessages(isOld []bool) {
	s.afterUserMessage = make([]int, len(s.listed)+1)
	s.afterUserMessage[len(s.listed)] = len(s.listed)
	for at, m := range slices.Backward(s.listed) {
		s.afterUserMessage[at] = at
		userFollows := s.afterUserMessage[at+1] > at+1
		if !isOld[at] && (m.Role == chat.RoleUser || userFollows) {
			s.afterUserMessage[at] = s.afterUserMessage[at+1]
		}
	}
}

// insertUnlisted returns the listed messages together with the unlisted ones that stay. Each of these keeps its position relative
// to its neighbours in the existing conversation.
func (s *snapshotMerge) insertUnlisted(existing []*chat.Message) []*chat.Message {
	before := make([][]*chat.Message, len(s.listed)+1) // the unlisted messages before each position
	var previous *chat.Message                         // the last message so far that the snapshot has
	var unlisted []*chat.Message                       // those that wait for their next neighbour
	insertBefore := func(next *chat.Message) {
		for _, m := range unlisted {
			at := s.positionBetween(previous, m, next)
			before[at] = append(before[at], m)
		}
		unlisted = unlisted[:0]
	}
	for _, m := range existing {
		if s.stays(m) {
			unlisted = append(unlisted, m)
			continue
		}
		insertBefore(m)
		if _, found := s.positions[m]; found {
			previous = m
		}
	}
	insertBefore(nil)

	all := make([]*chat.Message, 0, len(s.listed)+len(existing))
	for at, m := range s.listed {
		all = append(append(all, before[at]...), m)
	}
	return append(all, before[len(s.listed)]...)
}

// positionBetween returns the position in the snapshot before which m belongs. Both neighbours can be nil.
func (s *snapshotMerge) positionBetween(previous, m, next *chat.Message) int {
	// m stays directly before its next neighbour, if the snapshot has that one and it is not from a later run.
	if at, found := s.positions[next]; found && s.runOf(next) <= s.runOf(m) {
		return at
	}
	// Otherwise it stays directly after its previous neighbour, or at the beginning.
	at := 0
	if previous != nil {
		at = s.positions[previous] + 1
	}
	// If m began the current run, the snapshot can bring the user message to which it replies. m must come after that message.
	beginsRun := previous == nil || s.runOf(previous) < s.runOf(m)
	if beginsRun && s.runOf(m) == s.ids.run {
		return s.afterUserMessage[at]
	}
	return at
}

// runOf returns the number of the run that has brought a message. Later runs have higher numbers. s.ids.run is the current one.
func (s *snapshotMerge) runOf(m *chat.Message) uint64 { return s.ids.runOf(jsonbytes.KeyOf(m.ID)) }

// contentKey is the same for a message and its copy with a new id.
type contentKey struct {
	role chat.Role
	call string // the first call of the message, or the call of a result
	text uint64 // a hash, only for a message without a call
}

func contentKeyOf(m *chat.Message) contentKey {
	switch {
	case len(m.Calls) > 0:
		return contentKey{role: m.Role, call: jsonbytes.KeyOf(m.Calls[0].ID)}
	case m.Role == chat.RoleTool:
		return contentKey{role: m.Role, call: jsonbytes.KeyOf(m.ToolCallID)}
	}
	return contentKey{role: m.Role, text: xxhash.Sum64String(m.PlainText())}
}
