package tracing

import (
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/runlog/runlog/event"
)

// saveEvery is how old the file of a checkpoint can be.
const saveEvery = time.Second

// exportCheckpoint says how far the export of traces has come. The export reads the stream of changes, in which the cluster lists
// the changes of all runs. The checkpoint is the offset in it before which all ended runs are exported or counted as dropped.
//
// The leader sends it to the other nodes, and each node keeps it in a file. So the checkpoint of a new leader can be behind, and
// some runs are exported again with the same ids. The checkpoint is never ahead.
type exportCheckpoint struct {
	file string

	mu      sync.Mutex
	next    event.Offset
	known   bool   // false while there is no file, and no checkpoint was set
	saved   string // the content of the file
	savedAt time.Time
}

// load reads the file. The file is not synced, so an empty or damaged one means that all runs must be checked.
func (p *exportCheckpoint) load(file string) {
	content, err := os.ReadFile(file)
	next, _ := strconv.ParseUint(string(content), 10, 63)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.file, p.next, p.known, p.saved = file, event.Offset(next), err == nil, string(content)
}

func (p *exportCheckpoint) get() event.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next
}

func (p *exportCheckpoint) set(next event.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next, p.known = next, true
}

// initialize moves the checkpoint to the tail of the changes in two cases:
//
//   - There is no checkpoint, because the export is new. It then skips the runs that have ended before.
//   - The leader's checkpoint is beyond the tail, because the cluster was recovered from a node that lacked the last changes.
//     A follower keeps such a checkpoint, because its own tail can be behind.
func (p *exportCheckpoint) initialize(tail event.Offset, leads bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.known || leads && p.next > tail {
		p.next, p.known = tail, true
	}
}

// save is flush, but not more often than [saveEvery].
func (p *exportCheckpoint) save() error {
	if time.Since(p.savedAt) < saveEvery {
		return nil
	}
	return p.flush()
}

// flush writes the file if the checkpoint has moved. Only one goroutine at a time may call it.
func (p *exportCheckpoint) flush() error {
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
