package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps/stepstest"
	"github.com/runlog/runlog/internal/test/await"
)

// The test's own binary is also the program.
func TestMain(m *testing.M) {
	if os.Getenv("GO_CHAT_MAIN") != "" {
		main()
		return
	}
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// play is a chat with real processes.
type play struct {
	*testing.T
	api, folder  string
	env          []string
	provider     provider
	killHost     func()
	keyboard     io.Writer
	conversation []string // what the model must get next
}

// start runs the program. Its output goes to a file with the name of the command.
func (p *play) start(command, argument string) (stdin io.Writer, kill func()) {
	out := must(os.OpenFile(filepath.Join(p.folder, command), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer out.Close()
	cmd := exec.Command(must(os.Executable()), command, argument)
	cmd.Env, cmd.Stdout, cmd.Stderr = p.env, out, p.Output()
	stdin = must(cmd.StdinPipe())
	if err := cmd.Start(); err != nil {
		p.Fatal(err)
	}
	kill = func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	p.Cleanup(kill)
	return stdin, kill
}

func (p *play) output(command string) string {
	return string(must(os.ReadFile(filepath.Join(p.folder, command))))
}

func (p *play) sees(text string) {
	p.Helper()
	await.Value(p, text, func() string { return p.output("talk") }, func(all string) bool { return strings.Contains(all, text) })
}

func (p *play) expect(lines ...string) { p.conversation = append(p.conversation, lines...) }

func (p *play) writes(message string) {
	fmt.Fprintln(p.keyboard, message)
	p.expect("user " + message)
}

func (p *play) check(x *exchange) {
	p.Helper()
	if got := x.heard(); !slices.Equal(got, p.conversation) {
		p.Errorf("the model got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(p.conversation, "\n"))
	}
	if x.request.Get("tools.#").Int() != 2 || x.request.Get("thinking").Exists() != x.isClaude {
		p.Errorf("the request lacks tools or thinking: %s", x.request.Raw)
	}
}

// streams checks the next request, and begins a new reply. It calls end when the user sees the text.
func (p *play) streams(end func(x *exchange, said []string)) (text string) {
	p.Helper()
	x := await.Receive(p, "a request to the model", (<-chan *exchange)(p.provider))
	defer close(x.done)
	p.check(x)
	text = rand.Text()
	said := x.say(text)
	p.sees(text)
	end(x, said)
	return text
}

func (p *play) answers(calls ...call) {
	p.Helper()
	p.streams(func(x *exchange, said []string) { p.expect(append(said, x.finish(calls)...)...) })
}

func (p *play) diesInAnAnswer() {
	p.Helper()
	text := p.streams(func(*exchange, []string) { p.killHost() })
	_, p.killHost = p.start(p.api, "scripted")
	p.sees(text + " [withdrawn]")
}

func newPlay(t *testing.T, api, node string) *play {
	p := &play{T: t, api: api, folder: t.TempDir(), provider: make(provider), conversation: []string{"system " + instructions}}
	server := httptest.NewServer(p.provider)
	t.Cleanup(server.Close)
	vendor := strings.ToUpper(api)
	p.env = []string{"GO_CHAT_MAIN=1", "RUNLOG_SERVER=" + node, vendor + "_BASE_URL=" + server.URL, vendor + "_API_KEY=none"}
	_, p.killHost = p.start(api, "scripted")
	p.keyboard, _ = p.start("talk", "chat")
	return p
}

func TestAChatWithKills(t *testing.T) {
	for _, api := range []string{"openai", "anthropic"} {
		t.Run(api, func(t *testing.T) {
			t.Parallel()
			cluster := stepstest.NewCluster(t)
			p := newPlay(t, api, cluster.URL)
			p.writes("Refund 7 and 8")
			p.diesInAnAnswer()
			p.answers(call{"a", "look_up", `{"order":7}`}, call{"b", "guess", `{}`})
			p.expect("result a 12 euros", "result b there is no such tool")
			p.diesInAnAnswer()
			p.answers(call{"c", "refund", `{"order":7}`}, call{"d", "look_up", `{"order":8}`}, call{"e", "refund", `{"order":8}`})

			p.sees(`Allow refund {"order":7}?`)
			if strings.Contains(p.output(api), "refunds") {
				t.Fatal("a refund has come before its approval")
			}
			fmt.Fprint(p.keyboard, "y\nn\n")
			p.expect("result c refunded", "result d 12 euros", "result e the user has denied this call")
			p.diesInAnAnswer()
			p.streams(func(*exchange, []string) {}) // the provider breaks off
			p.sees("error:")
			failed := must(cluster.Client.Thread(t.Context(), "chat", client.ThreadQuery{})).Runs[0]
			history := must(cluster.Client.Branch(t.Context(), failed.RunID, client.View{}))
			if all := string(must(json.Marshal(history))); !strings.Contains(all, "the user has denied this call") {
				t.Errorf("readers lack the denial: %s", all)
			}
			retry := must(cluster.Client.Retry(t.Context(), failed.RunID))
			x := await.Receive(t, "the request of the retry", (<-chan *exchange)(p.provider))
			p.check(x)
			p.expect(append(x.say(rand.Text()), x.finish(nil)...)...)
			close(x.done)
			must(cluster.Client.Result(t.Context(), retry.RunID))

			p.keyboard, _ = p.start("talk", "chat") // the first terminal still shows the reopened interrupt
			p.writes("Thanks")
			p.diesInAnAnswer()
			p.answers()
			effects := p.output(api)
			if !strings.HasPrefix(effects, "looks up order 7\nlooks up order 8\nrefunds order 7 ") || strings.Count(effects, "\n") != 3 {
				t.Errorf("the effects are\n%s", effects)
			}
		})
	}
}
