//go:build e2e

package client_test

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
)

// TestPlainHTTPToTLS: somebody wrote http:// for a server with TLS.
func TestPlainHTTPToTLS(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	c, err := client.New(client.Config{Servers: []string{strings.Replace(s.URL, "https:", "http:", 1)}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Cluster(t.Context()); err == nil || !strings.Contains(err.Error(), "begins with https://") {
		t.Errorf("%v", err)
	}
}
