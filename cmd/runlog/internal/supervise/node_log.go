package supervise

import (
	"bytes"
	"io"
	"strings"
	"sync"
)

// Limits of what a nodeLog keeps in memory.
const (
	maxLastLines = 8
	maxLineBytes = 4096
)

// nodeLog receives the output of a child and writes all of it to the log file. It also reports lines with an
// error, and keeps the last lines in case the child does not start. Errors of the Raft library only go to the
// file, because it logs several per second while a peer is down.
type nodeLog struct {
	file   io.Writer
	report func(string)

	mu        sync.Mutex
	part      []byte // the current, incomplete line
	lastLines []string
}

// Write never returns an error, because a full disk must not block the child.
func (l *nodeLog) Write(p []byte) (int, error) {
	l.file.Write(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	for rest := p; ; {
		line, after, found := bytes.Cut(rest, []byte("\n"))
		l.part = append(l.part, line[:min(len(line), maxLineBytes-len(l.part))]...)
		if !found {
			return len(p), nil
		}
		l.line(string(l.part))
		l.part, rest = l.part[:0], after
	}
}

func (l *nodeLog) line(s string) {
	if len(l.lastLines) == maxLastLines {
		l.lastLines = append(l.lastLines[:0], l.lastLines[1:]...)
	}
	l.lastLines = append(l.lastLines, s)
	isError := strings.Contains(s, "level=ERROR") || strings.Contains(s, `"level":"ERROR"`)
	raft := strings.Contains(s, "component=raft") || strings.Contains(s, `"component":"raft`)
	if isError && !raft || strings.HasPrefix(s, "panic:") || strings.HasPrefix(s, "fatal error:") {
		l.report(s)
	}
}

// last returns the last lines.
func (l *nodeLog) last() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]string(nil), l.lastLines...)
}
