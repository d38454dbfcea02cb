package client

import (
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// ownWriteFor is how long after a write the client's reads ask for that write. After this time every working
// node has it. There must be a limit because a cluster that was restored from a backup may never have the
// write.
const ownWriteFor = 30 * time.Second

// ownWrites gives the client read-your-writes consistency. The response to a write has a token that identifies it. A read
// with that token as minToken waits until the node has the write. ownWrites keeps the token of the client's newest write.
type ownWrites struct{ newest atomic.Pointer[ownWrite] }

type ownWrite struct {
	token string
	at    time.Time
}

// add records the token of a write, unless a newer one is recorded.
func (o *ownWrites) add(token string) {
	w := &ownWrite{token, time.Now()}
	// A response without a token records nothing. Otherwise the loop repeats until the compare-and-swap succeeds.
	for w.token != "" {
		old := o.newest.Load()
		if old != nil && time.Since(old.at) < ownWriteFor && !isNewerToken(w.token, old.token) {
			return
		}
		if o.newest.CompareAndSwap(old, w) {
			return
		}
	}
}

// isNewerToken compares two tokens. A newer one is longer, or has the same length and is later in text order.
func isNewerToken(token, than string) bool {
	if len(token) != len(than) {
		return len(token) > len(than)
	}
	return token > than
}

// query returns the query of a call. For reads of runs and threads it adds the token of the newest write,
// unless the call itself says how fresh the response must be.
func (o *ownWrites) query(r *call) url.Values {
	w := o.newest.Load()
	reads := r.method == http.MethodGet && (strings.HasPrefix(r.path, "/v1/runs/") || strings.HasPrefix(r.path, "/v1/threads/"))
	if w == nil || !reads || time.Since(w.at) > ownWriteFor || r.query.Has("minToken") || r.query.Has("consistency") {
		return r.query
	}
	q := url.Values{"minToken": {w.token}}
	maps.Copy(q, r.query)
	return q
}
