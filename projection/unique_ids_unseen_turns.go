package projection

import "slices"

// Models use the ids of tool calls again, and [uniqueIDs] gives each use a unique id. In a MESSAGES_SNAPSHOT ("snapshot"), it matches
// the calls with one id to the known uses in order. That fails if the snapshot has earlier turns that runlog has never seen:
//
//	the run streams:   call "a"
//	the snapshot has:  user, call "a", its result, user, call "a"
//
// Matching in order would give the old result to the streamed call. So this file gives the calls before the current turn their
// own unique ids. [turnIDs] finds where that turn begins. The "producer's id" of a call is the one in the events, here "a". A
// call is "streamed" if the current run's own events have begun it.

// separateTurns prepares the occurrences of a snapshot's ids, so that only calls of the current turn refer to calls that the run has
// streamed. It returns the index at which that turn begins.
func (r *idRewriter) separateTurns(list []listedMessage, ids listIDs) int {
	beginning := r.turn.find(list)
	callsInTurn := r.turn.withoutEarlierRuns(countTurnCalls(list, beginning))
	for _, id := range sortedKeys(callsInTurn) {
		wasNewCall := r.turn.recordTurnCalls(id, callsInTurn[id])
		if r.turn.streamed[id] > 0 {
			r.addUnknownCalls(id, ids[idKey{callIDs, id}], callsInTurn[id], wasNewCall)
		}
	}
	return beginning
}

// addUnknownCalls gives a unique id to each call of an earlier turn that only the snapshot has. All these calls have the
// producer's id of a call that the run has streamed. callsInTurn counts the snapshot's calls with that id in the current turn.
//
// wasNewCall says that a START event seemed to continue an older call with this id, but the snapshot shows that it began a new
// call. The two have shared one unique id so far.
func (n *uniqueIDs) addUnknownCalls(id string, snapshot *occurrences, callsInTurn int, wasNewCall bool) {
	known, streamed := len(n.callUses(id)), n.turn.streamed[id]
	earlierInSnapshot := snapshot.inList - callsInTurn
	earlierKnown := known - streamed
	unknown := earlierInSnapshot - earlierKnown
	if n.waiting(id) != nil {
		// The snapshot can lack the turn's newest calls. Count them, or the matching would assume that it lacks the oldest.
		snapshot.missingAtEnd = n.turn.callCount(id) - callsInTurn
	} else {
		// No call with this id waits for a result, so none can get a wrong one. Add only as many calls as the snapshot has in excess.
		// A streamed call then keeps its id, even if it stands before the turn's user message.
		unknown = min(unknown, snapshot.inList-known)
	}
	if wasNewCall && unknown > 0 { // the new call keeps the shared unique id, so the older one gets another, directly before it
		n.insertCall(id, earlierKnown)
		unknown--
	}
	// The other unknown calls count as older than all known ones.
	for range unknown {
		n.insertCall(id, 0)
	}
}

// callUses returns the unique ids of the calls with a producer's id that is in use, the oldest first.
func (n *uniqueIDs) callUses(id string) []string {
	if uses := n.reused[idKey{callIDs, id}]; len(uses) > 0 {
		return uses
	}
	return []string{id}
}

// insertCall adds a call of an earlier turn at an index of [uniqueIDs.callUses].
func (n *uniqueIDs) insertCall(id string, at int) {
	uses := slices.Clone(n.callUses(id))
	uniqueID, _ := n.allocate(callIDs, id, len(uses)+1)
	n.reused[idKey{callIDs, id}] = slices.Insert(uses, max(0, at), uniqueID)
}

// callOfEarlierTurn returns the unique id of the call for a result of an earlier turn, if the snapshot lacks that call.
func (n *uniqueIDs) callOfEarlierTurn(id string) string {
	streamed := n.turn.streamed[id]
	if streamed == 0 || n.waiting(id) == nil {
		return n.call(id)
	}
	// The result must not go to the streamed call that waits. Use the newest call before the streamed ones, and add one if there
	// is none.
	if len(n.callUses(id)) <= streamed {
		n.insertCall(id, 0)
	}
	uses := n.callUses(id)
	return uses[max(0, len(uses)-streamed-1)]
}
