package demo

import (
	"io"
	"strings"
	"testing"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
)

// TestGutter: lines get a mark and are wrapped between words, however the text is split into writes.
func TestGutter(t *testing.T) {
	t.Parallel()
	text := "assistant: " + strings.Repeat("word ", 30) + "end\n✗ no\n"
	want := "│ assistant: " + strings.TrimSpace(strings.Repeat("word ", 16)) + "\n│   " + strings.Repeat("word ", 14) + "end\n│ ✗ no\n"
	for name, parts := range map[string][]string{"whole": {text}, "words": strings.SplitAfter(text, " ")} {
		var out strings.Builder
		g := &gutter{w: &out}
		for _, part := range parts {
			io.WriteString(g, part)
		}
		if out.String() != want {
			t.Errorf("%s: %q", name, out.String())
		}
	}
}

// TestGutterColour: only the end of a run is coloured.
func TestGutterColour(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	io.WriteString(&gutter{w: &out, colour: true}, "✗ no\nmore\n")
	if want := "\x1b[2m│\x1b[0m \x1b[31m✗ no\x1b[0m\n\x1b[2m│\x1b[0m more\n"; out.String() != want {
		t.Errorf("%q", out.String())
	}
}

// TestShowsColours: the output of a command is never a file itself, because the program wraps it.
func TestShowsColours(t *testing.T) {
	for _, c := range []struct {
		screen        bool
		term, noColor string
		want          bool
	}{{true, "xterm", "", true}, {false, "xterm", "", false}, {true, "dumb", "", false}, {true, "xterm", "1", false}} {
		t.Setenv("TERM", c.term)
		t.Setenv("NO_COLOR", c.noColor)
		if got := showsColours(&cli.Terminal{Out: io.Discard, Screen: c.screen}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
