package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/runlog/runlog/client/eventfile"
)

// EventInput is a file or a pipe of events.
type EventInput struct {
	io.ReadCloser
	name string
	File bool // a regular file, which can be read twice
}

// OpenEvents opens a file of events. The name - means standard input, which may also be a regular file.
func OpenEvents(name string, t *Terminal) (*EventInput, error) {
	if name == "-" {
		if f, ok := t.In.(*os.File); ok && regular(f) {
			return &EventInput{f, "standard input", true}, nil
		}
		return &EventInput{Interruptible(t.In), "standard input", false}, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return &EventInput{f, OneLine(name), regular(f)}, nil
}

// Interruptible returns a reader of a pipe or terminal. Its Close ends a Read in progress, which closing a
// terminal does not do. The goroutine ends with the input. If it is blocked in a read, it ends with the
// process.
func Interruptible(in io.Reader) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

func regular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

// Check reads a file to its end and returns to the start. Its error names the first invalid line. A pipe is not checked,
// because it can be read only once.
func (in *EventInput) Check() error {
	if !in.File {
		return nil
	}
	f := in.ReadCloser.(*os.File)
	began, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	for r := eventfile.NewReader(f); err == nil; {
		_, err = r.Next()
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: %w", in.name, err)
	}
	_, err = f.Seek(began, io.SeekStart)
	return err
}
