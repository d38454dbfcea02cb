package flow

import (
	"context"
	"net"
	"net/http"

	"github.com/runlog/runlog/internal/socket"
)

// unsentBytes limits what the kernel keeps for one reader and has not sent yet. By default this grows to megabytes, and
// hundreds of readers that do not read would fill them.
const unsentBytes = 128 << 10

type connKey struct{}

// ConnContext is the function of that name in an http.Server. It limits the connection's unsent bytes, and makes
// [Writer.Direct] possible.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	tcp, ok := socket.Inside[*net.TCPConn](c)
	if !ok {
		return ctx
	}
	_ = socket.LimitUnsent(tcp, unsentBytes) // a closed connection reports its error at the next write
	return context.WithValue(ctx, connKey{}, c)
}

// maxGrowingBuffers is how many tails can wait for their readers before further ones get a fixed send buffer. Without it, the
// bytes on their way to a reader that vanishes can be megabytes.
const maxGrowingBuffers = 256

// fixSendBuffer also limits the bytes on their way. This makes a distant reader slower, and cannot be undone.
func fixSendBuffer(r *http.Request) {
	c, ok := r.Context().Value(connKey{}).(net.Conn)
	if !ok {
		return
	}
	if tcp, ok := socket.Inside[*net.TCPConn](c); ok {
		_ = tcp.SetWriteBuffer(unsentBytes) // a closed connection reports its error at the next write
	}
}
