package badgerdb

import (
	"strings"
	"sync"
	"time"
)

// Badger merges tables as fast as it can. On a small machine, appends would almost stop while it does. Badger has no
// setting for its speed. But after a merge has filled a table, it calls its logger on the same goroutine. So the logger
// waits there.
const (
	filledTable = "[%d] LOG Compact. Added %d keys." // the beginning of the message
	timePerKey  = 3 * time.Microsecond
)

// throttle limits how fast a database merges tables. All merges share one.
type throttle struct {
	urgent  func() bool // reports whether writers would soon have to wait for a merge
	closing <-chan struct{}

	mu   sync.Mutex
	next time.Time // when the next table has its turn
}

// keysOfTable returns how many keys a merge wrote to a table, if that is what a message of Badger says.
func keysOfTable(format string, args []any) (keys uint64, ok bool) {
	if strings.HasPrefix(format, filledTable) && len(args) > 1 {
		keys, ok = args[1].(uint64)
	}
	return keys, ok
}

// wait delays a merge that has just filled a table with that many keys. Each key costs timePerKey, and the delays of
// concurrent merges add up. It returns at once if merging is urgent, and when the database closes.
func (p *throttle) wait(keys uint64) {
	if p.urgent() {
		return
	}
	now := time.Now()
	p.mu.Lock()
	if p.next.Before(now) {
		p.next = now
	}
	p.next = p.next.Add(time.Duration(keys) * timePerKey)
	t := time.NewTimer(p.next.Sub(now))
	p.mu.Unlock()
	defer t.Stop()
	select {
	case <-t.C:
	case <-p.closing:
	}
}
