package raftlog

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
)

// A follower can abandon a call with a claim, and that call can reach the leader after the retry that replaces it. The leader
// must not begin such a call: it would end the retry, and acquire runs of which no host hears.
//
// So the calls of a claim work like a compare-and-swap. The leader numbers all calls as they arrive, and each reply has the
// newest number. A follower sends the number that it has heard last. If another call of the same claim has arrived since, the
// leader rejects the call. A follower that still waits then sends it again, and an abandoned call ends there.

// arrival is the number of a call at a leader.
type arrival struct{ Term, Number uint64 }

// arrivalBuckets is large enough that few calls are rejected because of another claim in their bucket. That costs a round trip.
const arrivalBuckets = 4096

// arrivals remembers when the last call of each claim has arrived. Claims share buckets, so that it needs no cleanup, however
// late a call comes.
type arrivals struct {
	newest uint64
	last   [arrivalBuckets]uint64
}

// bucketOf can use any two bytes of the key, because the key is a hash.
func bucketOf(key event.IdempotencyKey) uint16 {
	return binary.BigEndian.Uint16(key[:]) % arrivalBuckets
}

// record notes that a call of a claim has arrived.
func (a *arrivals) record(key event.IdempotencyKey) {
	a.newest++
	a.last[bucketOf(key)] = a.newest
}

// overtaken reports whether another call of the claim may have arrived after heard. Another leader's calls are unknown.
func (a *arrivals) overtaken(key event.IdempotencyKey, heard arrival, term uint64) bool {
	return heard.Term != term || a.last[bucketOf(key)] > heard.Number
}
