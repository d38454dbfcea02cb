package client_test

import (
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// TestOwnWrites: a read after a write asks for that write, also on another node.
func TestOwnWrites(t *testing.T) {
	t.Parallel()
	var dead atomic.Bool
	first := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if dead.Load() {
			hangUp(w, r)
		}
		w.Header().Set("Runlog-Token", r.Header.Get("Producer-Id"))
		appended(0, 1, false)(w, r)
	})
	asked := make(chan string, 3)
	second := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked <- r.URL.Query().Get("minToken")
		reply(http.StatusOK, map[string]any{"runId": "r"})(w, r)
	})
	c := newClient(t, first, second)
	for _, token := range []string{"tz", "t10", "ty"} { // the response with the last token arrived late
		b := withProducer(batch(1))
		b.Producer.ID = event.ProducerID(token)
		if _, err := c.Append(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	dead.Store(true)
	for _, v := range []client.View{{}, {MinToken: "t9"}, {Linearizable: true}} {
		if _, err := c.Run(t.Context(), "r", v); err != nil {
			t.Fatal(err)
		}
	}
	want(t, []string{<-asked, <-asked, <-asked}, "t10", "t9", "")
}
