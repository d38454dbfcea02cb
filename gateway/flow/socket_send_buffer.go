package flow

import (
	"context"
	"net"

	"github.com/runlog/runlog/internal/socket"
)

type connKey struct{}

// ConnContext prepares a new connection, as the ConnContext of an http.Server. It limits the bytes that the kernel buffers
// for a slow reader. It also stores the connection in the context, for [Writer.Direct].
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	tcp, ok := socket.Inside[*net.TCPConn](c)
	if !ok {
		return ctx
	}
	_ = socket.LimitUnsent(tcp) // a closed connection reports its error at the next write
	return context.WithValue(ctx, connKey{}, c)
}
