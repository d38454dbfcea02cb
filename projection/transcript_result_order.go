package projection

import "slices"

// moveResultsToCalls moves results that are separated from their calls directly after the message that made the call, as the
// published client does after a snapshot. Model providers reject a history in which another message is between the two.
// If a call already has its result in the right position, that result stays there.
func moveResultsToCalls(msgs []*message) []*message {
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
	out := make([]*message, 0, len(msgs))
	var pending []int // the results that belong after the current message
	// insertPending puts these results at the end of out, but before any reasoning there. Reasoning belongs to the next message.
	insertPending := func() {
		at := len(out)
		for i := at - 1; i >= 0 && (out[i].role == roleActivity || out[i].role == roleReasoning); i-- {
			if out[i].role == roleReasoning {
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
		if m.separatesResult() {
			insertPending()
			pending = moves[i]
		}
		out = append(out, m)
	}
	insertPending()
	return out
}

// separatesResult reports whether m would separate a call from its result if it stood between them.
func (m *message) separatesResult() bool {
	return m.role != roleTool && m.role != roleActivity && m.role != roleReasoning
}

// strayResults finds the results to move. It returns their indexes in msgs, by the index of the message that made their call.
func strayResults(msgs []*message) map[int][]int {
	callPositions, hasResult := make(map[string]int), make(map[string]bool)
	stray := make(map[string]int) // by call: its last result after another message, or its first one before the call
	preceding := -1               // the index of the last message that separates results
	for i, m := range msgs {
		if m.separatesResult() {
			preceding = i
			for _, c := range m.calls {
				if key := keyOf(c.id); c.id != "" {
					callPositions[key] = i
				}
			}
			continue
		}
		if m.role != roleTool || m.toolCallID == "" {
			continue
		}
		key := keyOf(m.toolCallID)
		at, callSeen := callPositions[key]
		_, isStray := stray[key]
		switch {
		// The result follows the message with its call, so the call needs no other.
		case callSeen && at == preceding && !hasResult[key]:
			hasResult[key] = true
		// The result comes after another message, and the call has none in the right position. Or it is the first one before its call.
		case callSeen && at != preceding && !hasResult[key], !callSeen && !isStray:
			stray[key] = i
		}
	}
	moves := make(map[int][]int)
	for key, i := range stray {
		if at, callSeen := callPositions[key]; callSeen && !hasResult[key] {
			moves[at] = append(moves[at], i)
		}
	}
	return moves
}
