package secure_test

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/server/secure"
)

// TestOnePortInTransition: during a transition, the HTTP port serves TLS and plain requests. Without it, only TLS.
func TestOnePortInTransition(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	create(t, dir, time.Now())
	f, err := secure.Open(filepath.Join(dir, "n1"), "n1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	trust, err := client.TrustCA(f.CA())
	if err != nil {
		t.Fatal(err)
	}
	own := f.Certificate()
	trust.Certificates = append(trust.Certificates, own)
	caller := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: true}}
	for _, transition := range []bool{true, false} {
		inner, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		l := f.Listen(inner, transition, 10)
		s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.TLS == nil {
				_, _ = io.WriteString(w, "plain")
				return
			}
			_, _ = io.WriteString(w, r.Proto+" "+secure.NodeID(r.TLS.PeerCertificates[0]))
		}), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		get := func(scheme string) string {
			resp, err := caller.Get(scheme + "://" + inner.Addr().String())
			if err != nil {
				t.Error(err)
				return ""
			}
			defer resp.Body.Close()
			b, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Error(err)
			}
			return string(b)
		}
		if got := get("https"); got != "HTTP/2.0 n1" {
			t.Errorf("transition %t, https: %q", transition, got)
		}
		want := map[bool]string{true: "plain", false: "Client sent an HTTP request to an HTTPS server.\n"}[transition]
		if got := get("http"); got != want {
			t.Errorf("transition %t, http: %q", transition, got)
		}
		silent, err := net.Dial("tcp", inner.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
		silent.Close()
		caller.CloseIdleConnections()
	}
}
