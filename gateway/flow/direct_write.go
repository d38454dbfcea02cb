package flow

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/runlog/runlog/gateway/response"
	"github.com/runlog/runlog/internal/socket"
)

// Direct writes to a reader's connection without waiting. So one goroutine can write to thousands of readers, and their
// own goroutines sleep meanwhile.
//
// The goroutine of the reader's request calls Begin, and then sleeps. Another goroutine calls Write for each new event. If
// the socket takes only a part, the request's goroutine must wake up and call Finish, which waits for the slow reader.
//
// Direct bypasses net/http. So the request's goroutine must not write between Begin and Finish, everything before must
// have been sent, and the text must be an HTTP chunk: see [AppendChunk]. It is not safe for concurrent use.
type Direct struct {
	w    *Writer
	tcp  *net.TCPConn
	conn io.Writer // the connection around tcp, with or without TLS

	sender *socket.Sender // writes to the socket without waiting. It is nil with TLS
	below  *socket.Conn   // the layer below TLS, which buffers what the socket does not take. It is nil without TLS

	begun  bool
	behind bool   // the reader has only a part of the last chunk
	rest   []byte // the unsent part of that chunk. With TLS, further bytes can be in the buffer of below
}

// Direct returns direct access to the connection. It returns nil if the connection does not allow this, for example
// because it uses HTTP/2. The response must have begun, without a known length.
func (w *Writer) Direct() *Direct {
	r := w.C.Request
	if w.Filter != nil { // the readers would get different bytes
		return nil
	}
	if r.ProtoMajor != 1 || r.ProtoMinor < 1 { // only HTTP/1.1 has chunks
		return nil
	}
	h := w.C.Writer.Header()
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	// With Content-Length or for HEAD, the response has no chunks. With Content-Encoding, its bytes must pass the compressor.
	if conn == nil || r.Method == http.MethodHead || h["Content-Length"] != nil || h["Content-Encoding"] != nil {
		return nil
	}
	tcp, _ := socket.Inside[*net.TCPConn](conn) // ConnContext has found it
	if encrypted, ok := socket.Inside[*tls.Conn](conn); ok {
		below, ok := encrypted.NetConn().(*socket.Conn)
		if !ok {
			return nil
		}
		return &Direct{w: w, tcp: tcp, conn: encrypted, below: below}
	}
	sender, err := socket.NewSender(tcp)
	if err != nil {
		return nil
	}
	return &Direct{w: w, tcp: tcp, conn: conn, sender: sender}
}

// Begin must be called before other goroutines call Write. It removes the time limit of the last write.
func (d *Direct) Begin() {
	if d.below != nil {
		// Write must never wait, so the layer below TLS is told not to. But crypto/tls can be writing already: it also writes
		// while it reads, to respond to a message of the peer, and then holds a lock that Write needs. SetNoWait waits for the
		// end of such a write, so setDeadline first gives it a deadline.
		d.w.setDeadline()
		d.below.SetNoWait(true)
	}
	d.begun, d.w.deadline = true, time.Time{}
	_ = d.w.rc.SetWriteDeadline(d.w.deadline) // a closed connection reports its error at the next write
}

// Write writes as much of a chunk as the connection takes at once, and reports whether that was all. If not, Finish must
// be called before anything else is written, and the chunk must not change until then.
func (d *Direct) Write(chunk []byte) (all bool, err error) {
	if d.below == nil {
		d.rest, err = d.sender.Send(chunk)
		d.behind = len(d.rest) > 0
	} else {
		err = d.encrypt(chunk)
	}
	if err != nil {
		return false, errors.Join(errReader, err)
	}
	return !d.behind, nil
}

// encrypt is Write for TLS. It encrypts one piece at a time, so a slow reader holds a copy of only one piece.
func (d *Direct) encrypt(chunk []byte) (err error) {
	for len(chunk) > 0 && !d.behind {
		n := min(len(chunk), socket.PieceBytes)
		_, err = d.conn.Write(chunk[:n])
		chunk, d.behind = chunk[n:], err != nil || d.below.Unsent()
	}
	if len(chunk) > 0 {
		d.rest = chunk
	}
	return err
}

// Finish gives the connection back to the reader's own goroutine. It writes the rest of the last chunk, and waits for the
// reader with the time limit for slow readers.
func (d *Direct) Finish() (err error) {
	d.end()
	if !d.behind {
		return nil
	}
	if d.below != nil {
		d.w.setDeadline()
		err = d.below.Flush()
	}
	if err == nil && len(d.rest) > 0 {
		err = response.Write(d.conn, d.w.rc, d.rest, d.w.Live.flushTimeout)
	}
	d.w.deadline = time.Time{} // forget the cached deadline, so that the Writer sets a new one
	if err != nil {
		return errors.Join(errReader, err)
	}
	d.behind, d.rest = false, nil
	return nil
}

// Close is like Finish, but it does not wait. If the reader has only a part of a chunk, it closes the connection.
func (d *Direct) Close() {
	d.end()
	if d.behind {
		_ = d.tcp.Close()
	}
}

// end undoes Begin.
func (d *Direct) end() {
	if d.begun && d.below != nil {
		d.below.SetNoWait(false)
	}
	d.begun = false
}

// AppendChunk appends text as a chunk of an HTTP/1.1 response (RFC 9112, section 7.1). The text must not be empty.
func AppendChunk(dst, text []byte) []byte {
	dst = append(strconv.AppendInt(dst, int64(len(text)), 16), "\r\n"...)
	return append(append(dst, text...), "\r\n"...)
}
