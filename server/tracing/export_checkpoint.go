package tracing

import (
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// saveEvery is how old the file of a place can be.
const saveEvery = time.Second

// place is the offset in the stream of changes before which all ended runs are exported or counted as dropped. The leader tells
// it to the other nodes, and each node keeps it in a file. So a new leader can be behind, and export some runs again with the same
// ids. It is never ahead.
type place struct {
	file string

	mu      sync.Mutex
	next    event.Offset
	known   bool
	saved   string // the content of the file
	savedAt time.Time
}

// load reads the file. The file is not synced, so an empty or damaged one means that all runs must be looked at.
func (p *place) load(file string) {
	content, err := os.ReadFile(file)
	next, _ := strconv.ParseUint(string(content), 10, 63)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.file, p.next, p.known, p.saved = file, event.Offset(next), err == nil, string(content)
}

func (p *place) get() event.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next
}

func (p *place) set(next event.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next, p.known = next, true
}

// settle begins at the tail if the export is new. A leader has all changes, unless the cluster was recovered without some.
func (p *place) settle(tail event.Offset, leads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.known || leads && p.next > tail {
		p.next, p.known = tail, true
	}
}

// save is flush, but not more often than [saveEvery].
func (p *place) save() error {
	if time.Since(p.savedAt) < saveEvery {
		return nil
	}
	return p.flush()
}

// flush writes the file if the place has moved. Only one goroutine at a time may call it.
func (p *place) flush() error {
	content := strconv.FormatUint(uint64(p.get()), 10)
	if content == p.saved {
		return nil
	}
	err := os.WriteFile(p.file+".new", []byte(content), 0o600)
	if err == nil {
		err = os.Rename(p.file+".new", p.file)
	}
	if p.savedAt = time.Now(); err == nil {
		p.saved = content
	}
	return err
}
