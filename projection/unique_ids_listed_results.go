package projection

import (
	"maps"
	"slices"

	"github.com/runlog/runlog/projection/internal/chat"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file finds the call of each result in a list of messages. Results follow the message with their calls, in the order of those
// calls. It makes no difference whether a call or a result has the producer's id or the unique one. For example, a frontend sends a
// transcript, and adds a result with the id from the live events:
//
//	call "a", result for "a", call "a--2", result for "a"
//
// A message of a list usually repeats the message with its id. But many clients make the id of a result from the id of its call,
// and AG-UI's client for .NET uses the same id. Then the message that holds the call has that id, too, and so has the result of
// each earlier call with that id. So this file also recognises such a result as new, by its call.

// listedCall is one call in a list. The zero value stands for no call.
type listedCall struct {
	id       []byte // as the list has it
	uniqueID string
	owner    int  // the index of its message
	isNew    bool // it was not in the conversation before this list
}

// pairingID returns an id that is the same for both names of a call.
func pairingID(n *uniqueIDs, id []byte) string {
	key := string(jsonbytes.KeyBytes(id))
	if original := withoutSuffix(key); pairsInOrder(n, original) {
		return original
	}
	return key
}

// pairsInOrder reports whether the results for a producer's id need their order to find their calls. Otherwise the id is enough.
func pairsInOrder(n *uniqueIDs, id string) bool {
	return !n.level18 && n.reused[idKey{callIDs, id}] != nil
}

// resultPairing goes through a list, and pairs its results with calls.
type resultPairing struct {
	ids       *uniqueIDs
	list      []listedMessage
	lastReply int // the index of the assistant's last message, or -1

	owners map[string]int // the index of the newest message so far that has a call, by the call's id
	// withoutResult has the calls of such a message whose results have not come yet, by [pairingID].
	withoutResult map[string][]listedCall
	// lastResults has the index of the last result after lastReply, by [pairingID].
	lastResults map[string]int
}

func newResultPairing(ids *uniqueIDs, list []listedMessage) resultPairing {
	p := resultPairing{ids: ids, list: list, lastReply: -1}
	for i, m := range slices.Backward(list) {
		if m.role == chat.RoleAssistant {
			p.lastReply = i
			break
		}
	}
	for i := p.lastReply + 1; i < len(list); i++ {
		if list[i].resultOf != nil {
			put(&p.lastResults, pairingID(ids, list[i].resultOf), i)
		}
	}
	return p
}

// addCalls records the calls of the message at an index. Call it for each message, in order.
func (p *resultPairing) addCalls(at int, calls []listedCall) {
	for _, id := range p.list[at].calls {
		put(&p.owners, string(jsonbytes.KeyBytes(id)), at)
		delete(p.withoutResult, pairingID(p.ids, id))
	}
	for _, c := range calls {
		if id := pairingID(p.ids, c.id); pairsInOrder(p.ids, id) {
			c.owner = at
			put(&p.withoutResult, id, append(p.withoutResult[id], c))
		}
	}
}

// keepOnly forgets the calls whose ids are not in listedCalls: see [idRewriter.forgetEarlierCalls].
func (p *resultPairing) keepOnly(listedCalls map[string]string) {
	maps.DeleteFunc(p.withoutResult, func(id string, _ []listedCall) bool { return listedCalls[id] == "" })
}

// next returns the call that the message at an index answers by its position, if any. Call it once for each message, in order.
func (p *resultPairing) next(at int) listedCall {
	resultOf := p.list[at].resultOf
	if resultOf == nil {
		return listedCall{}
	}
	named, id := string(jsonbytes.KeyBytes(resultOf)), pairingID(p.ids, resultOf)
	for i, c := range p.withoutResult[id] {
		if named == id || named == c.uniqueID {
			p.withoutResult[id] = p.withoutResult[id][i+1:]
			return c
		}
	}
	return listedCall{}
}

// callOfNewResult returns the unique id of the call for a result that an input brings, or "" if only its id can tell. paired is from
// [resultPairing.next]. The input can lack older results, or the call that waits. So its last result goes to that call.
func (p *resultPairing) callOfNewResult(at int, paired listedCall) string {
	resultOf := p.list[at].resultOf
	id := pairingID(p.ids, resultOf)
	isLast := at > p.lastReply && p.lastResults[id] == at
	if waiting := p.ids.waiting(string(jsonbytes.KeyBytes(resultOf))); waiting != nil && isLast && !paired.isNew && pairsInOrder(p.ids, id) {
		return waiting.uniqueID
	}
	return paired.uniqueID
}

// isAwaited reports whether the message at an index is the result of a call that waits. paired is from [resultPairing.next], and
// listedCalls has the unique ids of the list's calls so far.
func (p *resultPairing) isAwaited(at int, paired listedCall, listedCalls map[string]string) bool {
	id := string(jsonbytes.KeyBytes(p.list[at].resultOf))
	call := p.ids.waiting(id)
	if call == nil {
		return false
	}
	if paired.uniqueID == "" {
		owner, isListed := p.owners[id]
		if !isListed {
			return at > p.lastReply // a shortened history can begin with an old result
		}
		paired = listedCall{uniqueID: listedCalls[id], owner: owner}
	}
	// The list can lack the call that waits, and have an older one with its id.
	owner := p.list[paired.owner]
	return paired.uniqueID == call.uniqueID && (!owner.found || owner.uniqueID == call.owner)
}
