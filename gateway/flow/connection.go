package flow

import (
	"context"
	"net"

	"github.com/runlog/runlog/internal/socket"
)

// sendBufferBytes limits the kernel's send buffer for one reader. By default it grows to megabytes, and
// hundreds of readers that do not read would fill them.
const sendBufferBytes = 128 << 10

type connKey struct{}

// ConnContext is the function of that name in an http.Server. It limits the connection's send buffer, and makes
// [Writer.Direct] possible.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	tcp, ok := socket.Inside[*net.TCPConn](c)
	if !ok {
		return ctx
	}
	_ = tcp.SetWriteBuffer(sendBufferBytes) // a closed connection reports its error at the next write
	return context.WithValue(ctx, connKey{}, c)
}
