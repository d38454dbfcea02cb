package gateway

import (
	"context"
	"net"
	"net/http"

	"github.com/runlog/runlog/internal/socket"
)

// HTTP/1.0, which nginx uses by default, has no chunked encoding: a normal close of the connection marks the end of the
// body. A response that is cut off would then look complete. So this file resets the connection of such a response.

type socketKey struct{}

// withSocket lets the requests of a connection find its socket.
func withSocket(ctx context.Context, c net.Conn) context.Context {
	if tcp, ok := socket.Inside[*net.TCPConn](c); ok {
		return context.WithValue(ctx, socketKey{}, tcp)
	}
	return ctx
}

// serveUnframed serves an HTTP/1.0 request. If the connection ends before next returns, the client gets a TCP reset. That
// covers an abort, a stop of the server and a kill. Socket errors are ignored, because it may be closed already.
func serveUnframed(next http.Handler, w http.ResponseWriter, r *http.Request) {
	tcp, ok := r.Context().Value(socketKey{}).(*net.TCPConn)
	if !ok {
		next.ServeHTTP(w, r)
		return
	}
	// With a linger time of 0, any close of the socket sends a reset. -1 restores the normal close.
	_ = tcp.SetLinger(0)
	returned := false
	defer func() {
		if returned {
			_ = tcp.SetLinger(-1)
		} else {
			_ = tcp.Close() // before TLS announces a normal end
		}
	}()
	next.ServeHTTP(w, r)
	returned = true
}
