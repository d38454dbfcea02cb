package acphost_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// forget deletes an ended run and frees its id. Later runs have high epochs.
func forget(t *testing.T, cluster *testcluster.Cluster, id event.RunID) {
	t.Helper()
	for _, c := range []command.Command{
		command.SetRetention{ForgetAfterMs: new(int64)}, command.DeleteRun{Run: id}, command.ForgetRun{Run: id},
	} {
		if _, err := cluster.Node(cluster.Leader()).Propose(t.Context(), c); err != nil && !errors.Is(err, event.ErrStaleVerdict) {
			t.Fatal(err)
		}
	}
}

func TestHighEpochIsNoTakeover(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		s := newStage(t, c)
		s.observe = func(r *http.Request) {
			if strings.HasSuffix(r.URL.Path, ".c1.5/events") && r.Header.Get("Run-Epoch") == "1" {
				t.Error("the host still expects new runs to have the epoch 1")
			}
		}
		first := s.host(ownRunsOnly)
		a := s.actor("c1", first)
		want(t, "the first prompt", a.ask("say one"), "end_turn")
		forget(t, c, a.thread().Runs[0].RunID)
		want(t, "the second prompt", a.ask("say two"), "end_turn")
		a.replyTexts()
		id := a.prompt("stuck rm")
		a.until("the call", func() bool { return len(a.updates) == 2 })
		first.stop()
		a.visit(s.host(ownRunsOnly))
		want(t, "the prompt whose host has died", a.response(id), "end_turn")
	})
}

// A client that may only create runs has kept the signature of a run, and uses its id again.
func TestSignatureOfAForgottenRun(t *testing.T) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		s := newStage(t, c)
		a := s.actor("c1", s.host(ownRunsOnly))
		want(t, "a prompt", a.ask("say one"), "end_turn")
		id := a.thread().Runs[0].RunID
		page, err := s.Events(s.ctx, id, client.EventsQuery{Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		forget(t, c, id)
		input := strings.ReplaceAll(gjson.GetBytes(page.Records[0].Raw, "input").Raw, "say one", "say foreign")
		a.otherClientsRun(client.NewRun{RunID: id, TakeoverMs: new(int64(1000))}, input)
		want(t, "the run", string(s.ended(id).Status), "lost")
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "say one")
	})
}
