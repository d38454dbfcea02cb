package flow

import (
	"context"
	"net"

	"github.com/runlog/runlog/internal/socket"
)

type connKey struct{}

// ConnContext is the function of that name in an http.Server. It limits the connection's unsent bytes, and makes
// [Writer.Direct] possible.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	tcp, ok := socket.Inside[*net.TCPConn](c)
	if !ok {
		return ctx
	}
	_ = socket.LimitUnsent(tcp) // a closed connection reports its error at the next write
	return context.WithValue(ctx, connKey{}, c)
}
