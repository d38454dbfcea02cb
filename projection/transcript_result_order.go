package projection

import "slices"

// keepResults moves results that are separated from their calls directly after the message that made the call, as the
// published client does after a snapshot. Model providers reject a history in which another message is between the two.
// If a call already has its result in the right place, that result stays there.
func keepResults(msgs []*message) []*message {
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
	var owed []int
	settle := func() {
		at := len(out)
		for i := at - 1; i >= 0 && (out[i].role == roleActivity || out[i].role == roleReasoning); i-- {
			if out[i].role == roleReasoning {
				at = i // it belongs to the messages after it
			}
		}
		for n, i := range owed {
			out = slices.Insert(out, at+n, msgs[i])
		}
		owed = nil
	}
	for i, m := range msgs {
		if moved[i] {
			continue
		}
		if m.parts() {
			settle()
			owed = moves[i]
		}
		out = append(out, m)
	}
	settle()
	return out
}

// parts reports whether m, between a call and its result, separates them.
func (m *message) parts() bool {
	return m.role != roleTool && m.role != roleActivity && m.role != roleReasoning
}

// strayResults finds the results to move. It returns their places in msgs, by the place of the message that made their
// call.
func strayResults(msgs []*message) map[int][]int {
	made, answered := make(map[string]int), make(map[string]bool)
	stray := make(map[string]int) // by call: its last result after another message, or its first one before the call
	home := -1
	for i, m := range msgs {
		if m.parts() {
			home = i
			for _, c := range m.calls {
				if key := keyOf(c.id); c.id != "" {
					made[key] = i
				}
			}
			continue
		}
		if m.role != roleTool || m.toolCallID == "" {
			continue
		}
		key := keyOf(m.toolCallID)
		at, known := made[key]
		_, early := stray[key]
		switch {
		case known && at == home && !answered[key]:
			answered[key] = true
		case known && at != home && !answered[key], !known && !early:
			stray[key] = i
		}
	}
	moves := make(map[int][]int)
	for key, i := range stray {
		if at, known := made[key]; known && !answered[key] {
			moves[at] = append(moves[at], i)
		}
	}
	return moves
}
