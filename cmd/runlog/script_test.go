//go:build e2e

package main

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/internal/freeport"
	"github.com/runlog/runlog/internal/test/await"
)

// TestScript runs the scripts in testdata/script with real processes, disks and sockets.
func TestScript(t *testing.T) {
	// Under nohup the processes of the scripts would also ignore SIGHUP. They do not if this process handles
	// it.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"freeports": freePorts,
			"ready":     waitReady,

			"writeconfig": writeConfig,
			"kill9":       kill9,
			"gone":        gone,
			"appears":     appears,
			"purged":      purged,
			"backedup":    backedUp,
			"archived":    archived,
			"conflict":    conflict,

			"conversation": conversation,
			"supervisor":   supervisor,
			"abandon":      abandon,
			"hangup":       hangUp,
			"delegate":     delegate,
			"shop":         shop,
			"shoprun":      createShopRun,

			"tlsproxy": tlsProxy,
		},
	})
}

// freePorts sets HTTP_PORT and RAFT_PORT to the first of three free consecutive ports, N1 to N3 to the nodes' URLs, and
// HTTP1 to HTTP3 and RAFT1 to RAFT3 to their addresses.
func freePorts(ts *testscript.TestScript, neg bool, args []string) {
	base, err := freeport.Take(6)
	ts.Check(err)
	ts.Setenv("HTTP_PORT", strconv.Itoa(base))
	ts.Setenv("RAFT_PORT", strconv.Itoa(base+3))
	for i := range 3 {
		ts.Setenv(fmt.Sprintf("N%d", i+1), fmt.Sprintf("http://127.0.0.1:%d", base+i))
		ts.Setenv(fmt.Sprintf("HTTP%d", i+1), fmt.Sprintf("127.0.0.1:%d", base+i))
		ts.Setenv(fmt.Sprintf("RAFT%d", i+1), fmt.Sprintf("127.0.0.1:%d", base+3+i))
	}
}

// tlsProxy starts a proxy that provides TLS for the node at a URL, with a certificate of its own CA. It sets PROXY to the
// proxy's URL, and writes an access file for the proxy with the key of another access file.
func tlsProxy(ts *testscript.TestScript, neg bool, args []string) {
	node, err := url.Parse(args[0])
	ts.Check(err)
	proxy := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(node))
	ts.Defer(proxy.Close)
	ts.Setenv("PROXY", proxy.URL)
	access, err := client.ReadAccess(ts.MkAbs(args[1]))
	ts.Check(err)
	access.Servers = []string{proxy.URL}
	access.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}))
	b, err := json.Marshal(access)
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[2]), b, 0o600))
}

// writeConfig writes the configuration of the first node of a cluster that runlog dev runs in data.
func writeConfig(ts *testscript.TestScript, neg bool, args []string) {
	var http, raft int
	_, err := fmt.Sscan(ts.Getenv("HTTP_PORT")+" "+ts.Getenv("RAFT_PORT"), &http, &raft)
	ts.Check(err)
	members := make([]string, 3)
	for i := range members {
		members[i] = fmt.Sprintf("n%d=127.0.0.1:%d@127.0.0.1:%d", i+1, raft+i, http+i)
	}
	b, err := json.Marshal(map[string]any{
		"id": "n1", "data": "data/n1", "http": fmt.Sprintf("127.0.0.1:%d", http), "raft": fmt.Sprintf("127.0.0.1:%d", raft), "bootstrap": members,
	})
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), b, 0o644))
}

// waitReady waits until each URL responds to /readyz with 200.
func waitReady(ts *testscript.TestScript, neg bool, urls []string) {
	for _, url := range urls {
		await.Until(waiter{ts}, url+" is ready", func() bool {
			resp, err := http.Get(url + "/readyz")
			if err != nil {
				return false
			}
			resp.Body.Close()
			return resp.StatusCode == http.StatusOK
		})
	}
}

// kill9 kills the process whose id is in a file, and waits until it has ended.
func kill9(ts *testscript.TestScript, neg bool, args []string) {
	pid := readPID(ts, args[0])
	ts.Check(syscall.Kill(pid, syscall.SIGKILL))
	waitGone(ts, pid)
}

// hangUp sends SIGHUP to the background processes, as when their terminal is closed.
func hangUp(ts *testscript.TestScript, neg bool, args []string) {
	for _, c := range ts.BackgroundCmds() {
		ts.Check(c.Process.Signal(syscall.SIGHUP))
	}
}

// gone waits until the processes whose ids are in the files have ended. Processes that still wait for their
// parent count as ended.
func gone(ts *testscript.TestScript, neg bool, files []string) {
	for _, file := range files {
		waitGone(ts, readPID(ts, file))
	}
}

func waitGone(ts *testscript.TestScript, pid int) {
	await.Until(waiter{ts}, fmt.Sprintf("process %d has ended", pid), func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // the first thread may have ended while others still use the ports
		zombie := err == nil && strings.Contains(string(stat), ") Z ") && len(threads) <= 1
		return zombie || syscall.Kill(pid, 0) != nil
	})
}

func readPID(ts *testscript.TestScript, file string) int {
	pid, err := strconv.Atoi(strings.TrimSpace(ts.ReadFile(file)))
	ts.Check(err)
	return pid
}

// appears waits until a text appears in a file.
func appears(ts *testscript.TestScript, neg bool, args []string) {
	await.Until(waiter{ts}, args[1]+" appears in "+args[0], func() bool {
		b, err := os.ReadFile(ts.MkAbs(args[0]))
		return err == nil && strings.Contains(string(b), args[1])
	})
}

// purged waits until every node reports that the runs were purged by the retention.
func purged(ts *testscript.TestScript, neg bool, runs []string) {
	for _, node := range []string{"N1", "N2", "N3"} {
		for _, run := range runs {
			await.Until(waiter{ts}, run+" is purged on "+node, func() bool {
				resp, err := http.Get(ts.Getenv(node) + "/v1/runs/" + run)
				if err != nil {
					return false
				}
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				return err == nil && resp.StatusCode == http.StatusGone && strings.Contains(string(body), `"purged":true`)
			})
		}
	}
}

// waiter lets package await end a script.
type waiter struct{ *testscript.TestScript }

func (waiter) Helper() {}
