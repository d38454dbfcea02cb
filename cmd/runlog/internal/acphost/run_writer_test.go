package acphost

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/mocknode"
)

func TestRunWriterChangesOnlyWhatCannotPass(t *testing.T) {
	var stored []json.RawMessage
	node := httptest.NewServer(mocknode.WithLevel(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var events []json.RawMessage
		if len(body) > 10_000 || strings.Contains(string(body), "forbidden") || json.Unmarshal(body, &events) != nil {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			io.WriteString(w, `{"type":"urn:runlog:problem:too_large","code":"too_large"}`)
			return
		}
		stored = append(stored, events...)
		fmt.Fprintf(w, `{"tail":%d}`, len(stored))
	}))
	defer node.Close()
	c, err := client.New(client.Config{Servers: []string{node.URL}, HTTPClient: node.Client()})
	if err != nil {
		t.Fatal(err)
	}
	says := func(text string) string {
		return `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"` + text + `"}`
	}
	fits := says(strings.Repeat("x", 9000))
	cases := []struct{ sent, want string }{
		{fits, fits},
		{says(strings.Repeat("x", 90_000)), `"cut":90058`},
		{says("forbidden"), "a proxy has rejected this text"},
		{fits, fits},
		{`{"type":"RAW","source":"acp","event":"forbidden"}`, `"omitted":"RAW"`},
		{`{"type":"RUN_FINISHED","result":"forbidden"}`, `"code":"too_large"`},
	}
	var events []event.Event
	for _, one := range cases {
		events = append(events, event.Event{Raw: []byte(one.sent)})
	}
	r := newRunWriter(t.Context(), c, event.Run{RunID: "r", Lease: &event.Lease{Holder: "h"}}, slog.New(slog.DiscardHandler))
	r.add(events...)
	if err := r.end(); err != nil || len(stored) != len(cases) {
		t.Fatalf("%d events are stored: %v", len(stored), err)
	}
	for i, one := range cases {
		if !strings.Contains(string(stored[i]), one.want) {
			t.Errorf("event %d is %.200s", i, stored[i])
		}
	}
}
