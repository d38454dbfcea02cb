package server

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// Beyond loopback, only CheckOrigins keeps the pages of other sites out.
func TestCheckOrigins(t *testing.T) {
	t.Parallel()
	for check, want := range map[bool]int{false: http.StatusNotFound, true: http.StatusForbidden} {
		c := Config{HTTPAddr: "127.0.0.1:0", CheckOrigins: check}
		ports, err := c.ports(http.NotFoundHandler())
		if err != nil {
			t.Fatal(err)
		}
		ports[0].listener.Close() // the request bypasses it, and so is not on loopback
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://n1:4437/v1/runs", http.NoBody)
		r.Header.Set("Origin", "https://evil.example")
		if ports[0].Handler.ServeHTTP(w, r); w.Code != want {
			t.Errorf("CheckOrigins is %t: %d, want %d", check, w.Code, want)
		}
	}
}
