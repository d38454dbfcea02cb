package projection

import (
	"slices"
	"strconv"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A MESSAGES_SNAPSHOT can remove earlier turns, as a summarising graph's does. A guardrail removes text in the same way, so the
// transcript follows the snapshot. This file counts such messages, so that a reader can learn that they are missing.

// recordRemovals notes which messages of earlier runs a snapshot has removed. before has the messages before that snapshot. A
// message still exists if it has only got another id.
func recordRemovals(removedBy *map[string]uint64, before []*chat.Message, conv *conversation, ids *uniqueIDs) {
	var gone []*chat.Message
	kept := make(map[*chat.Message]bool, len(before))
	for _, m := range before {
		if e := conv.byID[jsonbytes.KeyOf(m.ID)]; e != nil {
			kept[e.msg] = true
		} else {
			gone = append(gone, m)
		}
	}
	isFromEarlierRun := func(m *chat.Message) bool { return ids.runOf(jsonbytes.KeyOf(m.ID)) < ids.run }
	if !slices.ContainsFunc(gone, isFromEarlierRun) {
		return
	}
	added := make(map[messagePart]int)
	for e := conv.head; e != nil; e = e.next {
		if !kept[e.msg] {
			for _, part := range partsOf(e.msg) {
				added[part]++
			}
		}
	}
	// Equal parts are matched from the end, because a summary keeps the newest messages.
	for _, m := range slices.Backward(gone) {
		for _, part := range partsOf(m) {
			if added[part]--; added[part] < 0 && isFromEarlierRun(m) {
				put(removedBy, jsonbytes.KeyOf(m.ID), ids.run)
			}
		}
	}
}

// AppendRemovals appends an array that says which runs of a branch have removed how many messages of earlier runs with their
// snapshots. Its objects have the fields runId and messages. The first fold of branch must be the transcript.
func AppendRemovals(dst []byte, branch *ThreadFold) []byte {
	t := branch.Folds[0].(*transcriptFold)
	counts := make(map[uint64]uint64)
	for id, run := range t.removedBy {
		if t.conv.byID[id] == nil { // a later list can have brought it back
			counts[run]++
		}
	}
	dst = append(dst, '[')
	listed := 0
	for _, r := range branch.Runs {
		if counts[r.Number] > 0 {
			dst = jsonbytes.AppendField(append(appendSeparator(dst, listed), '{'), "runId", jsonbytes.Quote(string(r.RunID)))
			dst = append(strconv.AppendUint(jsonbytes.AppendFieldName(dst, "messages"), counts[r.Number], 10), '}')
			listed++
		}
	}
	return append(dst, ']')
}
