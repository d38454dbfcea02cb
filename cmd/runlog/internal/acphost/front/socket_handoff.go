//go:build unix

package front

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
)

// Handoff passes connections from the parent process to the current worker process. The worker inherits one end of a pair of
// control sockets. For each connection, Dial creates another pair, and sends the file descriptor of one end over the control
// socket. So there is no address to which others could connect, and no file that could be left behind.
type Handoff struct {
	mu      sync.Mutex
	control *net.UnixConn // to the current worker; nil: none is running
	changed chan struct{} // closed when there is another worker
}

// Renew disconnects the previous worker and returns the file for the next one. The caller closes the file when
// the worker has started.
func (h *Handoff) Renew() (*os.File, error) {
	near, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	control, err := unixConn(near)
	if err != nil {
		far.Close()
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.control != nil {
		h.control.Close()
	}
	h.control = control
	if h.changed != nil {
		close(h.changed)
	}
	h.changed = make(chan struct{})
	return far, nil
}

// errNoWorker means that no connection is possible until the next worker runs.
var errNoWorker = errors.New("no worker runs")

// Dial connects to the worker. If the worker has just ended, the connection is refused.
func (h *Handoff) Dial(context.Context, string, string) (net.Conn, error) {
	near, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer far.Close()
	conn, err := unixConn(near)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	control := h.control
	h.mu.Unlock()
	if control == nil {
		conn.Close()
		return nil, errNoWorker
	}
	// A file descriptor can only be sent together with data, so the message has one byte without a meaning.
	if _, _, err := control.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(far.Fd())), nil); err != nil {
		conn.Close()
		return nil, fmt.Errorf("%w: %w", errNoWorker, err)
	}
	return conn, nil
}

// socketPair returns two connected sockets: near for this process, and far for the worker.
func socketPair() (near, far *os.File, err error) {
	syscall.ForkLock.RLock() // so that no other child process inherits the sockets
	defer syscall.ForkLock.RUnlock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socket pair: %w", err)
	}
	for _, fd := range fds {
		syscall.CloseOnExec(fd)
	}
	return os.NewFile(uintptr(fds[0]), "near"), os.NewFile(uintptr(fds[1]), "far"), nil
}

// unixConn turns the file of a socket into a connection.
func unixConn(f *os.File) (*net.UnixConn, error) {
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return conn.(*net.UnixConn), nil
}

// Listener accepts the connections that a [Handoff] passes to this worker.
type Listener struct{ control *net.UnixConn }

// Listen uses the file that the worker has inherited.
func Listen(f *os.File) (*Listener, error) {
	control, err := unixConn(f)
	if err != nil {
		return nil, fmt.Errorf("listen for connections from the parent process: %w", err)
	}
	return &Listener{control}, nil
}

// Accept waits for a connection. It fails when the parent process has ended.
func (l *Listener) Accept() (net.Conn, error) {
	// The message of Dial has one byte of data, and a control message with one file descriptor of 4 bytes.
	rights := make([]byte, syscall.CmsgSpace(4))
	n, size, _, _, err := l.control.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return nil, err
	}
	if n == 0 {
		return nil, net.ErrClosed
	}
	messages, err := syscall.ParseSocketControlMessage(rights[:size])
	if err != nil || len(messages) != 1 {
		return nil, fmt.Errorf("no connection was handed over: %w", err)
	}
	fds, err := syscall.ParseUnixRights(&messages[0])
	if err != nil || len(fds) != 1 {
		return nil, fmt.Errorf("no connection was handed over: %w", err)
	}
	return unixConn(os.NewFile(uintptr(fds[0]), "handed over"))
}

// Close ends Accept.
func (l *Listener) Close() error { return l.control.Close() }

// Addr returns the address of the listener.
func (l *Listener) Addr() net.Addr { return l.control.LocalAddr() }
