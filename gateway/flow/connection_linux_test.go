package flow

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/gin-gonic/gin"
	"golang.org/x/sys/unix"
)

// lateWriter is the response to a reader that takes nothing in time.
type lateWriter struct{ http.ResponseWriter }

func (lateWriter) Write([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }

func TestKernelKeepsLittleForReadersThatVanish(t *testing.T) {
	for _, c := range []struct {
		waiting        int32
		response       http.ResponseWriter
		fixed, dropped bool
	}{
		{maxGrowingBuffers - 1, httptest.NewRecorder(), false, false},
		{maxGrowingBuffers, httptest.NewRecorder(), true, false},
		{0, lateWriter{httptest.NewRecorder()}, false, true},
	} {
		conn, fd := connectedSocket(t)
		before, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
		live := new(Live)
		live.writing.Store(c.waiting)
		request, _ := gin.CreateTestContext(c.response)
		request.Request = httptest.NewRequestWithContext(ConnContext(t.Context(), conn), http.MethodGet, "/", nil)
		w := live.Writer(request)
		if err := w.Send([]byte("event")); (err != nil) != c.dropped || live.writing.Load() != c.waiting {
			t.Errorf("%+v: %d tails write after %v", c, live.writing.Load(), err)
		}
		buffer, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
		linger, err := unix.GetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER)
		if err != nil || (buffer != before) != c.fixed || (linger.Onoff != 0) != c.dropped {
			t.Errorf("%+v: a buffer of %d after %d, linger %+v: %v", c, buffer, before, linger, err)
		}
	}
}

func connectedSocket(t *testing.T) (net.Conn, int) {
	server := httptest.NewServer(nil)
	t.Cleanup(server.Close)
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	file, err := conn.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return conn, int(file.Fd())
}
