package cli

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/mattn/go-isatty"

	"github.com/runlog/runlog/internal/rawjson"
)

// Terminal is where a command reads and writes.
type Terminal struct {
	In       io.Reader
	Out, Err io.Writer
	// Screen says that Out is a terminal device, so a person reads the output.
	Screen bool
}

// IsScreen reports whether w is a terminal device.
func IsScreen(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// IsKeyboard reports whether r is a terminal device, so that a person can confirm an action.
func IsKeyboard(r io.Reader) bool {
	f, ok := r.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// Confirm shows a prompt, and reports whether the user types yes.
func (t *Terminal) Confirm(ctx context.Context, prompt string) (bool, error) {
	fmt.Fprintf(t.Err, "%s [y/N] ", OneLine(prompt))
	input := make(chan string, 1)
	go func() { // a read of the terminal cannot be interrupted. It ends with the process
		line, _ := bufio.NewReader(t.In).ReadString('\n') // no input means no
		input <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case word := <-input:
		return word == "y" || word == "yes", nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// ErrReported means that the command has already printed its error.
var ErrReported = errors.New("failed")

// UsageError is an error in the values of a command line that the parser accepted.
type UsageError string

// Error returns the reason.
func (e UsageError) Error() string { return string(e) }

// PrintJSON writes v as indented JSON. Raw JSON in v keeps its numbers and escapes.
func PrintJSON(w io.Writer, v any) error {
	b, err := rawjson.Marshal(v)
	if err != nil {
		return err
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, append(b, '\n'), "", "  "); err != nil {
		return err
	}
	_, err = indented.WriteTo(w)
	return err
}

// PrintJSONLine writes v as JSON on one line.
func PrintJSONLine(w io.Writer, v any) error {
	b, err := rawjson.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(b, '\n'))
	return err
}
