package flow

import (
	"errors"
	"net"
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/socket"
)

// Direct writes to a reader's connection without waiting. So one goroutine can write to thousands of readers, and their
// own goroutines sleep meanwhile.
//
// It writes past net/http. So the reader's own goroutine must not write at the same time, everything before must have
// been sent, and the text must be an HTTP chunk: see [AppendChunk].
type Direct struct {
	w    *Writer
	conn *net.TCPConn
	raw  syscall.RawConn
	call func(fd uintptr) bool // the method try. Making it for each write would need memory
	left []byte                // of the text that try writes
	err  error                 // of try
}

// Direct returns direct access to the connection. It returns nil if the connection does not allow this, for example
// because it is encrypted. The answer must have begun, without a known length.
func (w *Writer) Direct() *Direct {
	r, h := w.C.Request, w.C.Writer.Header()
	conn, _ := r.Context().Value(connKey{}).(*net.TCPConn)
	if conn == nil || r.ProtoMajor != 1 || r.ProtoMinor < 1 || r.Method == http.MethodHead || h["Content-Length"] != nil || h["Content-Encoding"] != nil {
		return nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil
	}
	d := &Direct{w: w, conn: conn, raw: raw}
	d.call = d.try
	return d
}

// Begin must be called before other goroutines call Write. It removes the time limit of the last write.
func (d *Direct) Begin() {
	d.w.limit = time.Time{}
	_ = d.w.rc.SetWriteDeadline(d.w.limit) // a closed connection reports its error at the next write
}

// Write writes as much of a chunk as the connection takes at once, and returns the rest. The rest must be written with
// Finish before anything else.
func (d *Direct) Write(chunk []byte) (rest []byte, err error) {
	d.left, d.err = chunk, nil
	err = d.raw.Write(d.call)
	if err == nil {
		err = d.err
	}
	if err != nil {
		err = errors.Join(errReader, err)
	}
	if len(d.left) > 0 {
		rest = d.left
	}
	d.left = nil // otherwise an idle connection would keep the text in memory
	return rest, err
}

func (d *Direct) try(fd uintptr) (done bool) {
	for {
		n, err := socket.Send(fd, d.left)
		switch err {
		case nil:
			d.left = d.left[n:]
		case syscall.EINTR:
			continue
		case syscall.EAGAIN: // the reader is slow
		default:
			d.err = err
		}
		return true
	}
}

// Finish writes the rest of a chunk. It waits for the reader, with the time limit for slow readers.
func (d *Direct) Finish(rest []byte) error {
	err := response.Write(d.conn, d.w.rc, rest, d.w.Live.flushTimeout)
	d.w.limit = time.Time{} // the next write needs a new one
	if err != nil {
		return errors.Join(errReader, err)
	}
	return nil
}

// Abort closes the connection, because the rest of a chunk will not be written.
func (d *Direct) Abort() { _ = d.conn.Close() }

// AppendChunk appends text as a chunk of an HTTP/1.1 answer (RFC 9112, section 7.1). The text must not be empty.
func AppendChunk(dst, text []byte) []byte {
	dst = append(strconv.AppendInt(dst, int64(len(text)), 16), "\r\n"...)
	return append(append(dst, text...), "\r\n"...)
}
