package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
)

// temporary is a temporary node. parent is the shell that has started it.
type temporary struct {
	t        *testing.T
	url, dir string
	parent   *exec.Cmd
}

func startTemporary(t *testing.T) *temporary {
	t.Parallel()
	n := &temporary{t: t, dir: t.TempDir(), parent: exec.Command("sh", "-c", "runlog dev --temporary & wait")}
	n.parent.Env, n.parent.Stderr = append(os.Environ(), "TMPDIR="+n.dir), os.Stderr
	out, err := n.parent.StdoutPipe()
	check(t, err)
	check(t, n.parent.Start())
	t.Cleanup(func() { // so each test also shows that the node ends with its parent, and leaves nothing
		check(t, n.parent.Process.Signal(syscall.SIGKILL))
		_ = n.parent.Wait()
		await.Until(t, "the data is deleted", func() bool { left, _ := os.ReadDir(n.dir); return len(left) == 0 })
	})
	_, err = fmt.Fscanf(bufio.NewReader(out), "ready %s\n", &n.url)
	check(t, err)
	return n
}

// send returns the response to a request as the host of epoch 1.
func (n *temporary) send(method, path, body string) gjson.Result {
	req, err := http.NewRequestWithContext(n.t.Context(), method, n.url+path, strings.NewReader(body))
	if err != nil {
		return gjson.Result{}
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Run-Epoch": {"1"}}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return gjson.Result{}
	}
	defer res.Body.Close()
	b, _ := io.ReadAll(res.Body)
	return gjson.ParseBytes(b)
}

func (n *temporary) want(response gjson.Result, pairs ...string) {
	n.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := response.Get(pairs[i]).String(); got != pairs[i+1] {
			n.t.Errorf("%s is %q, want %q: %s", pairs[i], got, pairs[i+1], response)
		}
	}
}

func TestSkipEndsWaitsButNoLeases(t *testing.T) {
	tier.Long(t)
	n := startTemporary(t)
	hour := time.Hour.Milliseconds()
	for id, fields := range map[string]string{
		"held": `"takeoverMs":600000`, "late": `"timeoutMs":60000`, "window": `"agent":"nobody","takeoverMs":600000`,
		"soon": fmt.Sprintf(`"startAt":%d`, time.Now().UnixMilli()+hour), "later": fmt.Sprintf(`"startAt":%d`, time.Now().UnixMilli()+3*hour),
	} {
		n.want(n.send("POST", "/v1/runs", fmt.Sprintf(`{"runId":%q,"threadId":%[1]q,"input":{},%s}`, id, fields)), "created", "true")
	}
	n.want(n.send("POST", "/v1/claims", `{"holder":"h","max":9,"leaseMs":300000}`), "runs.#", "2", "skippedMs", "0")
	n.want(n.send("POST", "/v1/test/skip", fmt.Sprintf(`{"ms":%d}`, 2*hour)), "skippedMs", "7200000")
	n.want(n.send("GET", "/v1/runs/held", ""), "lease.state", "held", "status", "running")
	n.want(n.send("GET", "/v1/runs/window", ""), "status", "running")
	n.want(n.send("GET", "/v1/runs/late", ""), "stoppedBy", "timeout")
	n.want(n.send("GET", "/v1/runs/later", ""), "wait.for", "time")
	n.want(n.send("POST", "/v1/claims", `{"holder":"h","max":9}`), "runs.#.runId", `["soon"]`, "skippedMs", "7200000")
	for _, body := range []string{`{}`, `{"ms":-1}`, `{"ms":1.5}`, `{"ms":1,"days":1}`} {
		n.want(n.send("POST", "/v1/test/skip", body), "status", "400")
	}
}

func TestSkipWaitsUntilAHostHasStoredItsWait(t *testing.T) {
	tier.Long(t)
	n := startTemporary(t)
	n.send("POST", "/v1/runs", `{"runId":"a","threadId":"t","input":{}}`)
	began := n.send("POST", "/v1/claims", `{"holder":"h","leaseMs":300000}`).Get("now").Int()
	round := n.send("POST", "/v1/test/clock", `{"round":0,"waitMs":20000}`)
	skipped := make(chan gjson.Result, 1)
	go func() { skipped <- n.send("POST", "/v1/test/skip", `{"ms":3600000}`) }()
	report := func(waiting string) {
		round = n.send("POST", "/v1/test/clock", fmt.Sprintf(`{"round":%d,"waiting":[%s],"waitMs":20000}`, round.Get("round").Int(), waiting))
	}
	for range 3 {
		report("")
		n.want(round, "skippedMs", "0")
	}
	for round.Get("skippedMs").String() == "0" {
		report(`{"runId":"a","epoch":1}`)
	}
	n.want(round, "skippedMs", "3600000")
	if now := await.Receive(t, "the skip", skipped).Get("now").Int(); now < began+3_600_000 {
		t.Errorf("the time has moved by %d ms", now-began)
	}
}

func TestSkipMakesSchedulesDue(t *testing.T) {
	tier.Long(t)
	n := startTemporary(t)
	n.want(n.send("PUT", "/v1/schedules/daily", `{"cron":"@every 24h","agent":"report","input":{}}`), "next.#", "3")
	for _, runs := range []string{"0", "1"} {
		n.send("POST", "/v1/test/skip", fmt.Sprintf(`{"ms":%d}`, (13*time.Hour).Milliseconds()))
		n.want(n.send("GET", "/v1/runs?agent=report", ""), "runs.#", runs)
	}
}
