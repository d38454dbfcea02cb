package flow

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gin-gonic/gin"
	"golang.org/x/sys/unix"
)

func TestBuffersStopGrowingWhileManyTailsWait(t *testing.T) {
	for waiting, fixed := range map[int32]bool{maxGrowingBuffers - 1: false, maxGrowingBuffers: true} {
		conn, fd := connectedSocket(t)
		before, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF)
		live := new(Live)
		live.writing.Store(waiting)
		request, _ := gin.CreateTestContext(httptest.NewRecorder())
		request.Request = httptest.NewRequestWithContext(ConnContext(t.Context(), conn), http.MethodGet, "/", nil)
		w := live.Writer(request)
		if err := w.Send([]byte("event")); err != nil || live.writing.Load() != waiting {
			t.Errorf("%d tails write, want %d: %v", live.writing.Load(), waiting, err)
		}
		if buffer, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF); err != nil || (buffer != before) != fixed {
			t.Errorf("beside %d tails, the buffer went from %d to %d: %v", waiting, before, buffer, err)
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
