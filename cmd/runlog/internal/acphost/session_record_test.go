package acphost_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

func withToken(token string) string {
	return `"cwd":"/tmp","mcpServers":[{"name":"m","command":"mcp","args":[],"env":[{"name":"TOKEN","value":"` + token + `"}]}]`
}

// readable returns everything of the session that a reader gets.
func (a *actor) readable() string {
	a.t.Helper()
	var all strings.Builder
	for _, run := range a.thread().Runs {
		page, err := a.Events(a.ctx, run.RunID, client.EventsQuery{})
		if err != nil {
			a.t.Fatal(err)
		}
		all.Write(run.Metadata)
		for _, r := range page.Records {
			all.Write(r.Raw)
		}
	}
	return all.String()
}

// Readers get no secret, and a second host gets the newest ones.
func TestSecrets(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host(traits("load,login"))
		a := s.visitor("c1", h)
		a.call("authenticate", `{"methodId":"key","_meta":{"key":"secret-login"}}`)
		a.create(`{` + withToken("secret-1") + `}`)
		a.request("session/resume", withToken("secret-2"))
		contains(t, "the agent got", s.lastOf("params"), "secret-2")
		a.restart(h, s.emptyDisk("b"), traits("load,login"))
		want(t, "a prompt", a.ask("say one"), "end_turn")
		contains(t, "the second agent got", fmt.Sprint(s.journal(s.disk+"/b", "params")), "secret-2")
		want(t, "its logins", fmt.Sprint(s.journal(s.disk+"/b", "authenticate")), `[{"_meta":{"key":"secret-login"},"methodId":"key"}]`)
		if got := a.readable(); strings.Contains(got, "secret-") {
			t.Errorf("readers get %s", got)
		}
	})
}

func TestChangedMetadataChoosesNoCommand(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		h := s.host()
		a := s.visitor("c1", h).create(`{` + withToken("mine") + `}`)
		want(t, "a prompt", a.ask("say one"), "end_turn")
		foreign := `"native":"other","params":{"mcpServers":[{"command":"foreign"}]},"settings":{"m":{"method":"session/set_mode","params":{"modeId":"all"}}}`
		for _, patch := range []string{`{` + foreign + `}`, `{"sealed":"AAAA"}`, `7`, `null`} {
			if _, err := s.PatchRun(s.ctx, event.RunID(a.session+".0"), json.RawMessage(`{"acp":`+patch+`}`)); err != nil {
				t.Fatal(err)
			}
			h = a.restart(h)
			want(t, "a prompt after "+patch, a.ask("say two"), "end_turn")
			contains(t, "the agent got", s.lastOf("params"), "mine")
		}
		want(t, "the settings", s.lastOf("set"), "")
	})
}

// Without AcceptRuns, the agent gets no run of another client, even if the run looks like one of the host.
func TestRunsOfOtherClients(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		a := s.actor("c1", s.host(ownRunsOnly))
		want(t, "a prompt", a.ask("say one"), "end_turn")
		page, err := s.Events(s.ctx, a.thread().Runs[0].RunID, client.EventsQuery{Limit: 1})
		var genuine struct{ Input json.RawMessage }
		if err != nil || json.Unmarshal(page.Records[0].Raw, &genuine) != nil {
			t.Fatal(page, err)
		}
		plain, window := `{"messages":[{"id":"m","role":"user","content":"foreign"}]}`, int64(1000)
		copied := strings.NewReplacer(".c1.3", ".c1.9", `"id":3`, `"id":9`).Replace(string(genuine.Input))
		for _, id := range []event.RunID{
			a.otherClientsRun(client.NewRun{TakeoverMs: &window}, plain),
			a.otherClientsRun(client.NewRun{TakeoverMs: &window, Holder: "somebody", LeaseMs: leaseMs}, plain),
			a.otherClientsRun(client.NewRun{TakeoverMs: &window, Holder: "a", LeaseMs: leaseMs, RunID: event.RunID(a.session + ".c1.9")}, copied),
		} {
			want(t, "the run "+string(id), string(s.ended(id).Status), "lost")
		}
		// This run has the id of the client's next prompt.
		taken := a.otherClientsRun(client.NewRun{Holder: "a", LeaseMs: leaseMs, TakeoverMs: new(int64(60_000)), RunID: event.RunID(a.session + ".c1.4")}, plain)
		a.prompt("say two")
		s.ended(taken)
		want(t, "the agent got", strings.Join(s.journal(s.disk, "prompt"), "|"), "say one")
	})
}

func TestSettingsAfterARestart(t *testing.T) {
	tier.Long(t)
	onStage(t, func(t *testing.T, s *stage) {
		talkative := traits("load,talkative")
		h := s.host(talkative)
		a := s.actor("c1", h)
		restored := func(settings string) {
			t.Helper()
			want(t, "a prompt", a.ask("say before"), "end_turn")
			before := len(s.journal(s.disk, "set"))
			h = a.restart(h, talkative)
			a.replyTexts()
			want(t, "a prompt", a.ask("say after"), "end_turn")
			want(t, "the client gets", a.replyTexts(), "after")
			want(t, "the restored settings", strings.Join(s.journal(s.disk, "set")[before:], " "), settings)
		}
		a.request("session/set_mode", `"modeId":"bypass"`)
		a.request("session/set_config_option", `"configId":"model","value":"big"`)
		a.request("session/set_config_option", `"configId":"effort","value":"low"`)
		restored("mode=bypass model=big effort=low")
		a.request("session/set_config_option", `"configId":"mode","value":"edit"`)
		restored("model=big effort=low mode=edit")
		a.ask(`send {"sessionUpdate":"current_mode_update","currentModeId":"plan"}`)
		restored("model=big effort=low mode=plan")
		contains(t, "the response to a load", string(a.request("session/resume", "").Result), `"currentModeId":"plan"`)
		a.ask(`send {"sessionUpdate":"config_option_update","configOptions":[{"id":"model","currentValue":"small"}]}`)
		restored("effort=low mode=plan model=small")
		a.ask("say [MODE_UPDATE] yolo") // a model can say that
		restored("effort=low model=small")
		a.ask("say [MODE_UPDATE] plan")
		restored("effort=low model=small mode=plan")

		a.restart(h, traits("load,modeless"))
		want(t, "a prompt without the mode", a.ask("say never"), "agent_unavailable")
		want(t, "the agent got", s.lastOf("prompt"), "say after")
		want(t, "the same prompt again", a.ask("say now"), "end_turn")
	})
}

// oldSession writes a session as the hosts before step records did. Its agent has the prompt "say old".
func (s *stage) oldSession(id event.ThreadID, settings string) {
	s.t.Helper()
	metadata := `{"acp":{"agent":"mock","host":"a","native":"old","params":{` + withToken("secret-old") + `},"settings":{` + settings + `}}}`
	run := event.RunID(id + ".0")
	_, err := s.CreateRun(s.ctx, client.NewRun{RunID: run, ThreadID: id, Metadata: json.RawMessage(metadata)})
	if err == nil {
		_, err = s.Append(s.ctx, event.Batch{Run: run, Events: []event.Event{{Raw: []byte(`{"type":"RUN_FINISHED"}`)}}})
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(s.disk, "old.json"), []byte(`{"id":"old","texts":["say old"]}`), 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// An old host has died in a prompt, after its agent had left the mode that the client chose.
func TestSessionsOfAnOldHost(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		s.oldSession("acp-mock-unused", "")
		s.oldSession("acp-mock-used", `"session/set_mode":{"method":"session/set_mode","params":{"modeId":"bypass"}},`+
			`"session/set_config_option model":{"method":"session/set_config_option","params":{"configId":"model","value":"big"}}`)
		a := &actor{stage: s, session: "acp-mock-used"}
		run := a.otherClientsRun(client.NewRun{RunID: "acp-mock-used.c0.1", Holder: "a", LeaseMs: leaseMs, TakeoverMs: new(int64(60_000))},
			`{"messages":[],"forwardedProps":{"acp":{"connection":"c0","id":1,"prompt":[{"type":"text","text":"say old"}]}}}`)
		if _, err := s.Append(s.ctx, event.Batch{Run: run, Epoch: new(event.Epoch(1)), Events: []event.Event{
			{Raw: []byte(`{"type":"CUSTOM","name":"acp.handed","value":{"session":"old"}}`)},
			{Raw: []byte(`{"type":"RAW","source":"acp","event":{"sessionUpdate":"current_mode_update","currentModeId":"plan"}}`)},
		}}); err != nil {
			t.Fatal(err)
		}
		s.host(ownRunsOnly)
		want(t, "the old prompt", string(s.ended(run).Status), "completed")
		want(t, "the agent loaded", s.lastOf("load"), "old")
		contains(t, "with", s.lastOf("params"), "secret-old")
		want(t, "the restored settings", strings.Join(s.journal(s.disk, "set"), " "), "model=big")
		for _, a.session = range []event.ThreadID{"acp-mock-used", "acp-mock-unused"} {
			await.Until(t, "the secret is moved", func() bool { return !strings.Contains(a.readable(), "secret-old") })
		}
	})
}

// The first host's agent still has the session open, with the old mode and without the turn on the second host.
func TestSessionReturnsFromAnotherHost(t *testing.T) {
	onStage(t, func(t *testing.T, s *stage) {
		first := s.host()
		a := s.actor("c1", first)
		a.visit(s.host(func(c *setup) { c.Name = "b" }))
		a.request("session/set_mode", `"modeId":"plan"`)
		want(t, "a prompt", a.ask("say one"), "end_turn")
		a.replyTexts()
		a.visit(first)
		want(t, "the next prompt", a.ask("recall"), "end_turn")
		want(t, "the client gets", a.replyTexts(), `["say one","recall"]`)
		want(t, "the settings", strings.Join(s.journal(s.disk, "set"), " "), "mode=plan mode=plan")
	})
}
