package server

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// onAllAddresses stands for the listener of a container.
type onAllAddresses struct{ net.Listener }

func (onAllAddresses) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 4437} }

// Beyond loopback, only CheckOrigins keeps out a site that has pointed its own name at the node.
func TestCheckOrigins(t *testing.T) {
	t.Parallel()
	for check, want := range map[bool]int{false: http.StatusNotFound, true: http.StatusForbidden} {
		node := runner{cfg: &Config{HTTPAddr: "127.0.0.1:0", CheckOrigins: check}}
		ports, err := node.openPorts(http.NotFoundHandler())
		if err != nil {
			t.Fatal(err)
		}
		ports[0].listener.Close()
		ctx := ports[0].BaseContext(onAllAddresses{})
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "http://evil.example:4437/v1/runs", http.NoBody)
		r.Header.Set("Origin", "http://evil.example:4437")
		if ports[0].Handler.ServeHTTP(w, r); w.Code != want {
			t.Errorf("CheckOrigins is %t: %d, want %d", check, w.Code, want)
		}
	}
}
