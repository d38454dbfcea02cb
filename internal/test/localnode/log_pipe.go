package localnode

import (
	"io"
	"os"
	"sync"
	"syscall"
	"time"
)

// LogPipe copies the output of processes to a file. Like a collector of logs, it can stop reading.
type LogPipe struct {
	Input *os.File // for the processes

	t         T
	own, file *os.File // own reads and writes the pipe, and never blocks
	copying   sync.WaitGroup
}

// NewLogPipe returns a pipe that works until the test ends.
func NewLogPipe(t T, file string) *LogPipe {
	t.Helper()
	open := func(name string, flags int) *os.File {
		fd, err := syscall.Open(name, flags|syscall.O_CLOEXEC, 0o644)
		check(t, err)
		f := os.NewFile(uintptr(fd), name)
		t.Cleanup(func() { f.Close() })
		return f
	}
	p, pipe := &LogPipe{t: t}, file+".pipe"
	t.Cleanup(p.copying.Wait)
	check(t, syscall.Mkfifo(pipe, 0o600))
	p.file = open(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY)
	p.own = open(pipe, os.O_RDWR|syscall.O_NONBLOCK)
	p.Input = open(pipe, os.O_WRONLY)
	p.Unblock()
	return p
}

// PipeLog makes the next processes of the node log through a pipe.
func (n *Node) PipeLog() *LogPipe {
	n.pipe = NewLogPipe(n.t, n.LogFile)
	return n.pipe
}

// Block stops reading, and fills the pipe.
func (p *LogPipe) Block() {
	check(p.t, p.own.SetReadDeadline(time.Now()))
	p.copying.Wait()
	raw, err := p.own.SyscallConn()
	check(p.t, err)
	check(p.t, raw.Control(func(fd uintptr) {
		for err == nil {
			_, err = syscall.Write(int(fd), []byte(" "))
		}
	}))
}

// Unblock reads again.
func (p *LogPipe) Unblock() {
	check(p.t, p.own.SetReadDeadline(time.Time{}))
	p.copying.Go(func() { _, _ = io.Copy(p.file, p.own) }) // only Block and the end of the test stop it
}
