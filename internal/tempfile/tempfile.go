// Package tempfile creates temporary files that leave nothing behind.
package tempfile

import (
	"errors"
	"os"
)

// File returns a new file that disappears when it is closed, even if the process is killed. If dir is empty, the file is
// in the system's temporary directory.
func File(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "nameless-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
