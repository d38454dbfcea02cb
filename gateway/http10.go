package gateway

import (
	"context"
	"net"
	"net/http"

	"github.com/runlog/runlog/internal/socket"
)

// In HTTP/1.0, which nginx uses by default, a normal close of the connection is the end of the body. So a response that is cut
// off would look complete.

type socketKey struct{}

// withSocket lets the requests of a connection find its socket.
func withSocket(ctx context.Context, c net.Conn) context.Context {
	if tcp, ok := socket.Inside[*net.TCPConn](c); ok {
		return context.WithValue(ctx, socketKey{}, tcp)
	}
	return ctx
}

// serveUnframed serves a request in HTTP/1.0. Its connection is reset if it ends before next returns: by an abort, a stop of
// the server, or a kill. The connection may be closed already, so its errors say nothing.
func serveUnframed(next http.Handler, w http.ResponseWriter, r *http.Request) {
	tcp, ok := r.Context().Value(socketKey{}).(*net.TCPConn)
	if !ok {
		next.ServeHTTP(w, r)
		return
	}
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
