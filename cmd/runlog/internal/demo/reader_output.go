package demo

import (
	"bytes"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
)

// gutter prints what a reader of the demo's run sees. It puts the mark │ before each line, wraps long lines, and colours
// the end of a run if the output is a terminal.
type gutter struct {
	w      io.Writer
	colour bool
	column int  // 0: at the beginning of a line
	space  bool // write a space before the next word
	tinted bool // the current line has a colour, which its end must switch off
}

// gutterWidth is the maximum length of a line after the mark, in characters.
const gutterWidth = 94

// Write writes text with the mark before each line.
func (g *gutter) Write(p []byte) (int, error) {
	var b bytes.Buffer
	for line := range bytes.Lines(p) {
		text, ended := bytes.CutSuffix(line, []byte("\n"))
		if g.column == 0 {
			b.WriteString(g.mark() + " ")
			if tint := endTint(text); tint != "" && g.colour {
				b.WriteString(tint)
				g.tinted = true
			}
		}
		g.words(&b, string(text))
		if ended {
			g.end(&b)
		}
	}
	if _, err := g.w.Write(b.Bytes()); err != nil {
		return 0, err
	}
	return len(p), nil
}

// words writes text and starts a new line before a word that does not fit. A space is written only together
// with the word after it.
func (g *gutter) words(b *bytes.Buffer, text string) {
	for part := range strings.SplitAfterSeq(text, " ") {
		if part == "" {
			break // nothing follows the last space
		}
		word, space := strings.CutSuffix(part, " ")
		n := utf8.RuneCountInString(word)
		switch {
		case g.space && g.column+1+n > gutterWidth:
			b.WriteString("\n" + g.mark() + "   ")
			g.column = 2
		case g.space:
			b.WriteByte(' ')
			g.column++
		}
		b.WriteString(word)
		g.column += n
		g.space = space
	}
}

func (g *gutter) end(b *bytes.Buffer) {
	if g.tinted {
		b.WriteString(plainTint)
		g.tinted = false
	}
	b.WriteByte('\n')
	g.column, g.space = 0, false
}

// Select Graphic Rendition (ECMA-48, 8.3.117).
const (
	plainTint = "\x1b[0m"
	boldTint  = "\x1b[1m"
	dimTint   = "\x1b[2m"
	redTint   = "\x1b[31m"
	greenTint = "\x1b[32m"
)

// endTint returns the colour of a line that reports the end of a run, or "" for any other line.
func endTint(line []byte) string {
	switch {
	case bytes.HasPrefix(line, []byte("✗")):
		return redTint
	case bytes.HasPrefix(line, []byte("✓")):
		return greenTint
	}
	return ""
}

func (g *gutter) tint(tint, s string) string {
	if !g.colour {
		return s
	}
	return tint + s + plainTint
}

func (g *gutter) mark() string         { return g.tint(dimTint, "│") }
func (g *gutter) bold(s string) string { return g.tint(boldTint, s) }
func (g *gutter) good(s string) string { return g.tint(greenTint, s) }

// showsColours reports whether the output is a terminal that shows colours. It respects NO_COLOR (no-color.org).
func showsColours(t *cli.Terminal) bool {
	return t.Screen && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}
