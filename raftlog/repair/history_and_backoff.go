package repair

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/internal/durable"
	"github.com/runlog/runlog/raftlog/damage"
)

// If a node repairs itself again within relapseWindow, it waits first, and longer each time. Its disk or memory
// probably fails again and again, and each repair burdens another node, which must send the data.
const (
	relapseWindow   = time.Hour
	maxRelapsePause = 10 * time.Minute
)

// History is how often a node has repaired itself. It is a file in the data directory.
type History struct {
	Repairs map[damage.Part]int `json:"repairs"`
	Recent  int                 `json:"recent"` // the latest repairs in a row that were at most an hour apart
	Last    time.Time           `json:"last"`
}

const historyFile = "repairs.json"

// ReadHistory returns an empty history if there is none or it is damaged, because nothing depends on it.
func ReadHistory(dir string) (h History) {
	if b, err := os.ReadFile(filepath.Join(dir, historyFile)); err != nil || json.Unmarshal(b, &h) != nil {
		h = History{}
	}
	return h
}

// add stores a repair. damage.None means a false alarm: nothing was damaged. That counts only for the pause before the next
// repair.
func (h History) add(dir string, part damage.Part) error {
	if h.Repairs == nil {
		h.Repairs = map[damage.Part]int{}
	}
	if part != damage.None {
		h.Repairs[part]++
	}
	h.Recent++
	h.Last = time.Now()
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, historyFile), append(b, '\n'))
}

// recentHistory returns the history, but without repairs that are too old to matter.
func recentHistory(dir string) History {
	h := ReadHistory(dir)
	if ago := time.Since(h.Last); ago < 0 || ago > relapseWindow {
		h.Recent = 0
	}
	return h
}

// pause returns how long to wait before another repair within the hour.
func (h History) pause() time.Duration {
	// The first two repairs in a row begin at once.
	if h.Recent < 2 {
		return 0
	}
	// The pause doubles with each recent repair: 4 s, 8 s, and so on. The limit of 16 prevents an overflow.
	return min(firstRepairPause<<min(h.Recent, 16), maxRelapsePause)
}
