package client_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
)

const testKey = "rlk_0123456789abcdef_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

// An access file can have the forms in which people and tools write it. An error never contains the credential.
func TestReadAccess(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"servers":["https://a"],"key":"` + testKey + `","nodes":[]}`: testKey,
		"\xef\xbb\xbf{\"key\":\"" + testKey + "\\n\"}\r\n":             testKey,
		testKey + "\r\n":                testKey,
		`{"ticket":"a.b.c","key":null}`: "a.b.c",
		`{"servers":["https://a"]}`:     "! no key",
		"":                              "! no key",
		`{"key":"` + testKey + `","ticket":"a.b.c"}`: "! both",
		testKey + "\n" + testKey:                     "! has a space",
		`{"key":"` + testKey + `"`:                   "! unexpected end",
	} {
		path := filepath.Join(t.TempDir(), "access")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		a, err := client.ReadAccess(path)
		if refused, ok := strings.CutPrefix(want, "! "); ok {
			if err == nil || !strings.Contains(err.Error(), refused) || strings.Contains(err.Error(), testKey) {
				t.Errorf("%q: %v", text, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		got := make(chan string, 1)
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			got <- r.Header.Get("Authorization")
			_, _ = io.WriteString(w, `{"runId":"r","runs":[],"nodes":[]}`)
		}))
		a.Servers = []string{s.URL}
		cl, err := client.New(client.Config{Access: a})
		if err == nil {
			_, err = cl.Cluster(t.Context())
		}
		if sent := <-got; err != nil || sent != "Bearer "+want {
			t.Errorf("%q: sent %q, %v", text, sent, err)
		}
		s.Close()
	}
}
