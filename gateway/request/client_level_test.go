package request

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/runlog/runlog/event"
)

func TestClientLevel(t *testing.T) {
	for _, c := range []struct {
		header, query string
		want          event.Level
	}{
		{"", "", 0},
		{"14", "", 14},
		{"", "from=1&clientLevel=15", 15},
		{"new", "", 0},
	} {
		r := &http.Request{Header: http.Header{"Runlog-Client-Level": {c.header}}, URL: &url.URL{RawQuery: c.query}}
		if got := ClientLevel(r); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
