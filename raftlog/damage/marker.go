package damage

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/internal/durable"
)

// Note is the content of the damage marker: a file which says that a part of a node's data, the state or the log, must not be
// used again. [Condemn] writes it, [Noted] reads it, and [Absolve] removes it. Without it, a damaged database could be opened
// again, because not all damage shows at that moment. Then the node would stop at the same read again and again.
type Note struct {
	Part   Part      `json:"part"`
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
	// Suspected: the only sign of damage is that processes died while they opened the part.
	Suspected bool `json:"suspected,omitempty"`
	// Diverged: the state differs from the majority's. Then a successful read does not prove that it is right.
	Diverged bool `json:"diverged,omitempty"`
}

const markerFile = "damaged.json"

// Condemn marks the part of the data directory as damaged that err makes unusable, so that the next start repairs it.
// It returns the part, or None if err is no damage that can be repaired. It can be called from any goroutine, also in
// a process that is about to end. It also records [ErrContradicted].
func Condemn(dir string, err error) (Part, error) {
	if errors.Is(err, ErrContradicted) {
		return None, noteContradiction(dir, err)
	}
	part := partOf(err)
	if part == None {
		return part, nil
	}
	return part, Note{Part: part, Reason: err.Error(), Diverged: errors.Is(err, ErrDiverged)}.Write(dir)
}

// Write puts the marker into the directory with the present time. Worse facts of an earlier marker stay: that the log is
// damaged, and that the state has diverged.
func (n Note) Write(dir string) error {
	if have, err := Noted(dir); err == nil && have != nil {
		if have.Part == Log {
			// The repair of the log also replaces the state, so the existing marker covers this damage.
			return nil
		}
		n.Diverged = n.Diverged || have.Diverged
	}
	n.Since = time.Now()
	b, err := json.Marshal(n)
	if err != nil {
		return err
	}
	// The name is unique, because two goroutines can find damage at once.
	tmp, err := os.CreateTemp(dir, markerFile+".*.tmp")
	if err != nil {
		return fmt.Errorf("note damage: %w", err)
	}
	_, err = tmp.Write(append(b, '\n'))
	err = errors.Join(err, tmp.Sync(), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), filepath.Join(dir, markerFile))
	}
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return fmt.Errorf("note damage: %w", err)
	}
	return nil
}

// Noted returns the marker in the directory. nil: there is none, or the damage was repaired. If the marker cannot be
// read, it returns one for the log, which is the worst case.
func Noted(dir string) (*Note, error) {
	b, err := os.ReadFile(filepath.Join(dir, markerFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	d := new(Note)
	if json.Unmarshal(b, d) != nil || d.Part != State && d.Part != Log {
		return &Note{Part: Log, Reason: "the note about the damage cannot be read"}, nil
	}
	return d, nil
}

// Absolve removes the marker, because the part was replaced or can be tried again.
func Absolve(dir string) error {
	if err := os.RemoveAll(filepath.Join(dir, markerFile)); err != nil {
		return err
	}
	return durable.SyncDir(dir)
}
