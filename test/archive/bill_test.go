//go:build e2e

package archive

import (
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// TestWholeBill counts the tokens of a customer in both ways of the guide. Each run has its own digit in the sum.
func TestWholeBill(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	c := newCluster(t, 1, "--archive", dir).restart()
	start := func(thread event.ThreadID, metadata string) *client.Handle {
		return must(c.Client.Start(ctx, client.NewRun{ThreadID: thread, Holder: "host", Metadata: []byte(metadata)}))(t)
	}
	call := func(caller *client.Handle) *client.Handle {
		child := must(caller.Call(ctx, []client.NewCall{{Key: "research"}}))(t)[0]
		return must(c.Client.Takeover(ctx, child.RunID, client.Takeover{Holder: "host"}))(t)
	}
	spend := func(run *client.Handle, tokens int) {
		end := fmt.Appendf(nil, `{"type":"RUN_FINISHED","usage":[{"model":"m","inputTokens":%d,"outputTokens":1}]}`, tokens)
		must(run.Append(ctx, event.Event{Raw: end}))(t)
	}
	const likeAChild = "acme:ana/0123456789abcdef"
	chat, other := start(likeAChild, `{"customer":"acme"}`), start("acme2:chat", `{"customer":"acme2"}`)
	child := call(chat)
	spend(call(child), 1)
	spend(child, 20)
	spend(chat, 300)
	later := start(likeAChild, `{}`)
	spend(later, 4000)
	spend(call(other), 50_000)
	spend(other, 600_000)
	c.archiveAll(6)

	guide := must(os.ReadFile("../../docs/howto/inspect.md"))(t)
	c.command(true, string(regexp.MustCompile(`stats --thread-prefix .*`).Find(guide)), "4 runs", " 4321 ")
	c.command(true, "stats --thread "+likeAChild, " 4300 ", `--thread-prefix "`+likeAChild+`/"`)
	c.command(true, "stats --thread-prefix "+likeAChild+"/", " 21 ")
	c.command(true, "threads --no-children --max 2 --prefix acme", "\nacme2:chat ", "\n"+likeAChild+" ")
	// The later run is neither resumed nor a child, so it has no customer.
	c.command(true, string(regexp.MustCompile(`stats .*--by metadata.customer`).Find(guide)), " 650000 ", " 321 ", " 4000 ")
}
