package durable

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
)

// Twins is a small value that must never be lost or changed unnoticed. It is kept in two files, Path.1 and
// Path.2, each with a checksum. The second file is changed only when the first is on disk. So at any moment at
// least one file is valid. It has the value of the last write that returned, or of the write in progress.
// Damage to one file is repaired from the other. Each file has this layout:
//
//	"runlog-twin-1 " CRC-32C of the value, 8 hex digits, " " its length, 8 hex digits, "\n", the value, zeros
//
// Zeros fill the file up to twinBytes, so that a write never changes its length.
type Twins struct{ Path string }

const (
	twinHeader = "runlog-twin-1 %08x %08x\n"
	twinBytes  = 4 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	// ErrMissing means that neither file exists.
	ErrMissing = errors.New("the value was never written or is lost")
	// ErrDamaged means that no file is valid.
	ErrDamaged = errors.New("both copies are damaged")
)

// Files returns the paths of both files.
func (t Twins) Files() [2]string { return [2]string{t.Path + ".1", t.Path + ".2"} }

// Read returns the value and repairs the files, so that both have it. The next Read then returns the same value
// even if one file is damaged in the meantime.
func (t Twins) Read() ([]byte, error) {
	// found is the value of the first valid file, which is the newer one if a write was interrupted. whole says which files have it.
	var found []byte
	var whole [2]bool
	missing := 0
	for i, path := range t.Files() {
		value, err := readTwin(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing++
		case errors.Is(err, ErrDamaged): // it is repaired below, if the other file is valid
		case err != nil:
			return nil, err
		case found == nil:
			found, whole[i] = value, true
		default:
			whole[i] = bytes.Equal(found, value)
		}
	}
	switch {
	case missing == 2:
		return nil, fmt.Errorf("%s: %w", t.Path, ErrMissing)
	case found == nil:
		return nil, fmt.Errorf("%s: %w", t.Path, ErrDamaged)
	}
	for i, path := range t.Files() {
		if !whole[i] {
			if err := writeTwin(path, found); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// Heal repairs the files, so that both have value. This must be the value that was last read or written.
func (t Twins) Heal(value []byte) (damaged bool, err error) {
	for _, path := range t.Files() {
		have, e := readTwin(path)
		if e == nil && bytes.Equal(have, value) {
			continue
		}
		damaged, err = true, errors.Join(err, writeTwin(path, value))
	}
	return damaged, err
}

// Write stores the value durably.
func (t Twins) Write(value []byte) error {
	for _, path := range t.Files() {
		if err := writeTwin(path, value); err != nil {
			return err
		}
	}
	return nil
}

// Peek returns the value without repairing the files.
func (t Twins) Peek() ([]byte, error) {
	err := ErrMissing
	for _, path := range t.Files() {
		value, e := readTwin(path)
		if e == nil {
			return value, nil
		}
		if !errors.Is(e, fs.ErrNotExist) {
			err = e
		}
	}
	return nil, fmt.Errorf("%s: %w", t.Path, err)
}

func readTwin(path string) ([]byte, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	head, rest, ok := bytes.Cut(b, []byte("\n"))
	var crc, size uint32
	if n, err := fmt.Sscanf(string(head)+"\n", twinHeader, &crc, &size); !ok || n != 2 || err != nil || int64(size) > int64(len(rest)) {
		return nil, ErrDamaged
	}
	value := rest[:size]
	if crc32.Checksum(value, castagnoli) != crc || len(bytes.Trim(rest[size:], "\x00")) > 0 {
		return nil, ErrDamaged
	}
	return value, nil
}

// writeTwin overwrites the file in place, which needs only one sync. A crash may leave the file half-written,
// but then the other file is valid.
func writeTwin(path string, value []byte) (err error) {
	b := append(fmt.Appendf(nil, twinHeader, crc32.Checksum(value, castagnoli), len(value)), value...)
	if len(b) > twinBytes {
		return fmt.Errorf("write %s: the value is too large (%d bytes)", path, len(value))
	}
	b = append(b, make([]byte, twinBytes-len(b))...)
	_, err = os.Stat(path)
	fresh := errors.Is(err, fs.ErrNotExist)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(b, 0)
	if err == nil {
		err = f.Truncate(twinBytes)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil && fresh {
		err = SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
