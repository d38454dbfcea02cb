package projection

import (
	"slices"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// moveResultsToCalls puts each tool result directly after the message with its call. For example, [call, user, result] becomes
// [call, result, user]. Model providers reject a history in which another message is between the two. The AG-UI client does the
// same after a MESSAGES_SNAPSHOT. If a call already has its result in the right position, that result stays there.
func moveResultsToCalls(msgs []*chat.Message) []*chat.Message {
	moves := strayResults(msgs)
	if len(moves) == 0 {
		return msgs
	}
	moved := make(map[int]bool)
	for _, results := range moves {
		slices.Sort(results)
		for _, i := range results {
			moved[i] = true
		}
	}
	out := make([]*chat.Message, 0, len(msgs))
	var pending []int // the results that belong after the current message
	// insertPending puts these results at the end of out, but before any reasoning there. Reasoning belongs to the next message.
	insertPending := func() {
		at := len(out)
		for i := at - 1; i >= 0 && (out[i].Role == chat.RoleActivity || out[i].Role == chat.RoleReasoning); i-- {
			if out[i].Role == chat.RoleReasoning {
				at = i // it belongs to the messages after it
			}
		}
		for n, i := range pending {
			out = slices.Insert(out, at+n, msgs[i])
		}
		pending = nil
	}
	for i, m := range msgs {
		if moved[i] {
			continue
		}
		if separatesResult(m) {
			insertPending()
			pending = moves[i]
		}
		out = append(out, m)
	}
	insertPending()
	return out
}

// separatesResult reports whether m would separate a call from its result if it stood between them.
func separatesResult(m *chat.Message) bool {
	return m.Role != chat.RoleTool && m.Role != chat.RoleActivity && m.Role != chat.RoleReasoning
}

// strayResults finds the results to move. It returns their indexes in msgs, by the index of the message that made their call.
func strayResults(msgs []*chat.Message) map[int][]int {
	finder := strayFinder{callPositions: map[string]int{}, hasResult: map[string]bool{}, stray: map[string]int{}, preceding: -1}
	for i, m := range msgs {
		switch {
		case separatesResult(m):
			finder.addSeparator(m, i)
		case m.Role == chat.RoleTool && m.ToolCallID != "":
			finder.addResult(jsonbytes.KeyOf(m.ToolCallID), i)
		}
	}
	moves := make(map[int][]int)
	for call, i := range finder.stray {
		if at, callSeen := finder.callPositions[call]; callSeen && !finder.hasResult[call] {
			moves[at] = append(moves[at], i)
		}
	}
	return moves
}

// strayFinder has what [strayResults] has seen so far. The key of each map is the id of a call.
type strayFinder struct {
	callPositions map[string]int  // the index of the message with the call
	hasResult     map[string]bool // a result follows that message directly, so the call needs no other
	stray         map[string]int  // the index of the result to move: the last late one, else the first one before the call
	preceding     int             // the index of the last message that separates results
}

func (s *strayFinder) addSeparator(m *chat.Message, index int) {
	s.preceding = index
	for _, c := range m.Calls {
		if c.ID != "" {
			s.callPositions[jsonbytes.KeyOf(c.ID)] = index
		}
	}
}

func (s *strayFinder) addResult(call string, index int) {
	at, callSeen := s.callPositions[call]
	switch {
	case !callSeen:
		if _, isStray := s.stray[call]; !isStray {
			s.stray[call] = index
		}
	case at == s.preceding:
		s.hasResult[call] = true
	case !s.hasResult[call]:
		s.stray[call] = index
	}
}
