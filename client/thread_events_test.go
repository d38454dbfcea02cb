package client_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/runlog/runlog/event"
)

// framesOf returns server-sent events for cursors. A cursor with ! is that of a terminal event, and : is a comment.
func framesOf(cursors string) (frames string) {
	for cursor := range strings.FieldsSeq(cursors) {
		switch id, terminal := strings.CutSuffix(cursor, "!"); {
		case cursor == ":":
			frames += ":\n\n"
		case terminal:
			frames += "id: " + id + "\ndata: {\"type\":\"RUN_FINISHED\"}\n\n"
		default:
			frames += "id: " + id + "\ndata: {\"type\":\"CUSTOM\",\"name\":\"n\",\"value\":1}\n\n"
		}
	}
	return frames
}

// The node ends each response normally, as some proxies do when a node stops.
func TestThreadEventsAreCompleteOrFail(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ends      [2]string // of the thread, at the call and later
		responses []string
		want      string
		err       error
	}{
		"stops":              {[2]string{"1.2"}, []string{"0.1", ": :", "0.2! 1.1", "1.2 1.3"}, "0.1 0.2 1.1 1.2", nil},
		"empty":              {[2]string{"0.0"}, []string{""}, "", nil},
		"deleted before":     {[2]string{"3.0"}, []string{"1.1 1.2!", ""}, "1.1 1.2", nil},
		"later run":          {[2]string{"1.0"}, []string{"0.1 0.2! 1.1"}, "0.1 0.2", nil},
		"skipped last run":   {[2]string{"2.2", "2.2"}, []string{"0.1 0.2!", ""}, "0.1 0.2", nil},
		"rest of a run":      {[2]string{"1.2"}, []string{"0.1 1.1 1.2!"}, "0.1", event.ErrRunDeleted},
		"rest of the last":   {[2]string{"0.9"}, []string{"0.1 0.2", ""}, "0.1 0.2", event.ErrRunDeleted},
		"rest of the thread": {[2]string{"1.2", "2.0"}, []string{"0.1 0.2!", ""}, "0.1 0.2", event.ErrRunDeleted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var mu sync.Mutex
			ends, responses := c.ends[:], c.responses
			client := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				if r.URL.Query().Get("live") == "false" {
					io.WriteString(w, "retry: 1000\n\n"+framesOf(responses[0]))
					responses = responses[1:]
					return
				}
				fmt.Fprintf(w, `{"threadId":"t","cursor":%q}`, ends[0])
				ends = ends[1:]
			}))
			var got []string
			var failure error
			for record, err := range client.ThreadEvents(t.Context(), "t", event.ThreadCursor{}) {
				if failure = err; err == nil {
					got = append(got, record.Cursor.String())
				}
			}
			if strings.Join(got, " ") != c.want || !errors.Is(failure, c.err) {
				t.Errorf("%v, error %v", got, failure)
			}
		})
	}
}
