package client_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/mocknode"
)

// The calls about keys and tickets send what the API documents, and return its refusals.
func TestKeys(t *testing.T) {
	t.Parallel()
	var sent string
	s := httptest.NewServer(mocknode.WithLevel(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		sent = r.Method + " " + r.URL.Path + " " + string(b)
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusNotFound)
			_ = json.NewEncoder(w).Encode(map[string]string{"type": "urn:runlog:problem:" + event.CodeKeyNotFound, "code": event.CodeKeyNotFound})
			return
		}
		_, _ = io.WriteString(w, `{"id":"k","key":"rlk","ticket":"t","expiresAt":5,"keys":[{"id":"k","grants":[{"may":["read"],"prefix":""}]}]}`)
	}))
	defer s.Close()
	cl, err := client.New(client.Config{Servers: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	want := func(request string, err error) {
		t.Helper()
		if sent != request || err != nil {
			t.Errorf("sent %s, want %s; %v", sent, request, err)
		}
	}
	grants := []event.Grant{{May: []event.Verb{event.MayRead}, Thread: "acme:42"}}
	id, key, err := cl.CreateKey(t.Context(), client.NewKey{Name: "n", Grants: grants, Life: time.Minute})
	want(`POST /v1/keys {"name":"n","grants":[{"may":["read"],"thread":"acme:42"}],"expiresInMs":60000}`, err)
	if id != "k" || key != "rlk" {
		t.Error(id, key)
	}
	_, err = cl.RotateKey(t.Context(), "k", 0)
	want(`POST /v1/keys/k/rotate {"graceMs":0}`, err)
	ticket, expires, err := cl.CreateTicket(t.Context(), client.NewTicket{Grants: grants})
	want(`POST /v1/tickets {"grants":[{"may":["read"],"thread":"acme:42"}]}`, err)
	if ticket != "t" || expires.UnixMilli() != 5 {
		t.Error(ticket, expires)
	}
	if keys, err := cl.Keys(t.Context()); err != nil || len(keys) != 1 || *keys[0].Grants[0].Prefix != "" {
		t.Error(keys, err)
	}
	if err := cl.RevokeKey(t.Context(), "k"); !errors.Is(err, event.ErrKeyNotFound) {
		t.Error(err)
	}
}
