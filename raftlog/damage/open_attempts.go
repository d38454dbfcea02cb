package damage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// With some damage, a database ends the process while it is being opened, in a way that Go code cannot catch. The node would
// then crash at each start. This file detects such a crash loop. A part is one of the node's two databases: its log or its state.

// openingFile exists while a part is being opened. It contains how many processes in a row have begun to open it.
func openingFile(dir string, part Part) string { return filepath.Join(dir, "opening-"+string(part)) }

// maxOpenings is how many processes must die while they open a part, until it counts as damaged. One is not enough, because it
// could have been killed from outside.
const maxOpenings = 2

// Opening records that a part is going to be opened. The caller must call opened when the open has succeeded or failed
// with an error. If earlier processes died in between, the part counts as damaged, and the error says so. The file is
// not synced, because it is only about processes that die, not machines.
func Opening(dir string, part Part) (opened func(), err error) {
	path := openingFile(dir, part)
	times := 0
	if b, err := os.ReadFile(path); err == nil {
		_, _ = fmt.Sscan(string(b), &times) // 0 if it is not a number
	}
	if times >= maxOpenings {
		// The note marks the part as damaged for later starts. Suspected says that the crashes are the only sign of that.
		note := Note{Part: part, Suspected: true, Reason: fmt.Sprintf("%d processes died while they opened the %s", times, part)}
		if err := note.Write(dir); err != nil {
			return nil, err
		}
		err := ErrState
		if part == Log {
			err = ErrLog
		}
		return nil, errors.Join(fmt.Errorf("%w: %s", err, note.Reason), os.RemoveAll(path))
	}
	err = os.WriteFile(path, fmt.Appendln(nil, times+1), 0o640)
	return func() { _ = os.RemoveAll(path) }, err
}
