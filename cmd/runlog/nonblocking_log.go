package main

import (
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/cmd/runlog/internal/logqueue"
)

// This file sets up the log of the commands that run for long. A reader of their output that blocks must not stop them.

// queueLog replaces the terminal's standard error with a queue in front of it, so that a blocked log does not stop a server. If
// the queue has dropped lines, it logs their number. newLogger makes the logger for that message. [run] flushes the queue at the
// end.
func queueLog(t *cli.Terminal, newLogger func(io.Writer) *slog.Logger) *logqueue.Queue {
	queue := logqueue.New(t.Err, func(to io.Writer, lines uint64) {
		newLogger(to).Error("lines of this log were dropped, because its output was blocked", "lines", lines)
	})
	t.Err = queue
	return queue
}

func textLogger(to io.Writer) *slog.Logger { return slog.New(slog.NewTextHandler(to, nil)) }

// flushLog gives the last lines of a queued log some time to be written.
func flushLog(t *cli.Terminal) {
	if queue, ok := t.Err.(*logqueue.Queue); ok {
		queue.Flush()
	}
}

// pipeTo returns a file through which child processes write to a log. The caller must call finish.
//
// If the output is no file, exec.Cmd makes a pipe itself, and its Wait returns only when all processes have closed that pipe.
// So a grandchild that lives on would hide the end of the child.
func pipeTo(log io.Writer) (_ *os.File, finish func(), _ error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(log, r) }) // only the deadline can cause an error
	return w, func() {
		w.Close()
		// A process that still has the pipe open would keep the copy running for ever. So the copy gets only a moment to finish.
		_ = r.SetReadDeadline(time.Now().Add(100 * time.Millisecond)) // pipes have deadlines
		copying.Wait()
		r.Close()
	}, nil
}
