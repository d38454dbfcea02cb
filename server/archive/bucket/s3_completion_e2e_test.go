//go:build e2e

package bucket

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
)

func TestCompletionWithoutAGoodResponse(t *testing.T) {
	setEnvironment(t)
	fail := func(status int, code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { sendError(w, status, code, "") }
	}
	for name, c := range map[string]struct {
		completion http.HandlerFunc
		appearsAt  int32 // the number of the first look that finds the object. 0: none
		want       string
	}{
		"no answer":                 {func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, 2, ""},
		"a proxy gives up":          {fail(504, "GatewayTimeout"), 3, ""},
		"an earlier one has worked": {fail(404, "NoSuchUpload"), 2, ""},
		"the upload is gone":        {fail(404, "NoSuchUpload"), 0, "NoSuchUpload"},
		"an older object":           {fail(404, "NoSuchUpload"), 1, "NoSuchUpload"},
	} {
		var looks atomic.Int32
		client, err := newClient(Config{Endpoint: serve(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body
			switch {
			case r.URL.Query().Has("uploads"):
				fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			case r.Method == http.MethodPost:
				c.completion(w, r)
			case r.Method != http.MethodGet:
			case c.appearsAt == 0 || looks.Add(1) < c.appearsAt:
				sendError(w, 404, "NoSuchKey", "")
			default:
				w.Header().Set("Content-Range", "bytes 3-3/4")
				sendObject(w, "t")
			}
		})}, "history")
		if err != nil {
			t.Fatal(err)
		}
		t.Run(name, func(t *testing.T) {
			s := &s3{core: minio.Core{Client: client}, bucket: "history"}
			err := s.failed("write", "x", s.putParts(t.Context(), "x", bytes.NewBufferString("part"), strings.NewReader("")))
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
