package secure

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TestSilentConnections: clients that send nothing do not keep others away, although their handshake would have an hour.
func TestSilentConnections(t *testing.T) {
	t.Parallel()
	certified := httptest.NewTLSServer(nil)
	defer certified.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	const handshakes = 4
	srv := &http.Server{Handler: http.NotFoundHandler()}
	served := make(chan error, 1)
	go func() {
		served <- srv.Serve(newHandshakeListener(l, &tls.Config{Certificates: certified.TLS.Certificates}, false, handshakes, time.Hour, slog.New(slog.DiscardHandler)))
	}()
	var silent []net.Conn
	for range 2 * handshakes {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		silent = append(silent, c)
	}
	resp, err := certified.Client().Get("https://" + l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if n, err := silent[0].Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the oldest silent connection: %d bytes, %v", n, err)
	}
	if err := srv.Close(); err != nil {
		t.Error(err)
	}
	<-served
}
