package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
)

// runlog runs a command line in this process.
func runlog(args ...string) (code int, out, err string) {
	var o, e bytes.Buffer
	code = run(context.Background(), args, &cli.Terminal{In: strings.NewReader(""), Out: &o, Err: &e})
	return code, o.String(), e.String()
}

// TestMain lets this test binary act as the runlog binary on the PATH.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"runlog": main, "runlog-that-crashes": mainThatCrashes})
}

// TestFullOutput: a result that cannot be written is a failure, also if the command itself ignores the error.
func TestFullOutput(t *testing.T) {
	t.Parallel()
	full, writer := io.Pipe()
	full.CloseWithError(syscall.ENOSPC)
	var errors strings.Builder
	if code := run(t.Context(), []string{"version"}, &cli.Terminal{In: strings.NewReader(""), Out: writer, Err: &errors}); code != exitFailed {
		t.Errorf("exit code %d", code)
	}
	if !strings.Contains(errors.String(), syscall.ENOSPC.Error()) {
		t.Errorf("the error is %q", errors.String())
	}
}

// TestNodeURL: the address of a node's web UI is the address of the node.
func TestNodeURL(t *testing.T) {
	t.Parallel()
	var cl commandLine
	if _, err := newParser(&cl).Parse([]string{"runs", "--server", "http://ui:1/ui/runs/r?x#y, http://b:2/ui,https://c/ui2,http://ui"}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"http://ui:1", "http://b:2", "https://c/ui2", "http://ui"}; !slices.Equal(cl.Runs.Server, want) {
		t.Errorf("%q", cl.Runs.Server)
	}
}

// TestHelpGroups: a command without a group would come before append and tail.
func TestHelpGroups(t *testing.T) {
	t.Parallel()
	for _, command := range newParser(new(commandLine)).Model.Children {
		if command.Group == nil || commandGroups[command.Group.Key] == "" {
			t.Errorf("%s has none of the groups", command.Name)
		}
	}
}

// TestExitCodes: the exit code is 2 for a wrong command line and 1 for a failure. Both print the reason in one
// line.
func TestExitCodes(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]struct {
		code int
		err  string
	}{
		"version":                     {0, ""},
		"--version":                   {0, ""},
		"":                            {0, ""},
		"bench append --help":         {0, ""},
		"nonsense":                    {2, "there is no command nonsense"},
		"help":                        {0, ""},
		"help cluster add":            {0, ""},
		"help host":                   {0, ""},
		"help nonsense":               {2, "there is no command nonsense"},
		"status":                      {2, "runlog cluster status"},
		"start --id n1":               {2, "runlog serve"},
		"cluster nonsense":            {2, "there is no command nonsense"},
		"stats --since 1h --until 2h": {2, "--since is later than --until"},
		"tail r nonsense":             {2, "unexpected argument nonsense"},
		"transcript":                  {2, "give either a run or --thread"},
		"tail r --thread t":           {2, "give either a run or --thread"},
		"tail r --after 0.1":          {2, "--after requires --thread"},
		"tail --thread t --after x":   {2, "--after is"},
		"tail --thread t --from 1":    {2, "--from requires a run"},
		"runs --max=-1":               {2, "--max must not be negative"},
		"threads --max=-1":            {2, "--max must not be negative"},
		"runs --status lots":          {2, "--status must be one of"},
		"runs --watch --status lost":  {2, "can only be filtered with --prefix, --thread-prefix, --thread and --holder"},
		"runs --from 3":               {2, "need --watch"},
		"tail r --output=xml":         {2, "--output must be one of"},
		"append r --batch 0":          {2, "--batch must be between 1 and 1000"},
		"runs --server 127.0.0.1":     {2, "is not an http:// or https:// URL"},
		"serve --id n1":               {2, "--data"},
		"host":                        {2, "Put its command after --"},
		"bench append --writers 0":    {2, "--writers must be more than 0"},
		"bench append --writers=4,-1": {2, "--writers must be more than 0"},
		"bench append --batch 0":      {2, "--batch must be more than 0"},
		"bench append --duration 0s":  {2, "--duration must be more than 0"},
		"bench claims --runs 0":       {2, "--runs must be more than 0"},
		"bench length --rounds 0":     {2, "--rounds must be more than 0"},
		"bench tail --events 0":       {2, "--events must be more than 0"},
		"bench floor --rounds=-1":     {2, "--rounds must be more than 0"},
		"bench floor --readers=-1":    {2, "--readers must not be negative"},
		"cancel --agent= --since=1h":  {2, "--agent is empty"},
		"cancel r --within=-1s":       {2, "--within must not be negative"},
		"lease acquire r":             {2, "--holder"},
		"lease renew r":               {2, "--epoch"},
		"serve --id n1 --data /nowhere --secure x --insecure":         {2, "--secure and --insecure cannot be used together"},
		"serve --id n1 --data /nowhere --transition":                  {2, "need --secure"},
		"serve --id n1 --data /nowhere --plain-http":                  {2, "need --secure"},
		"serve --id n1 --data /nowhere --metrics-addr 9100":           {2, "--metrics-addr"},
		"bench floor --size 2000000000":                               {2, "--size must be at most"},
		"bench growth size --steps 0":                                 {2, "--steps must be more than 0"},
		"secure pki --out /nowhere/pki":                               {1, "there is no node"},
		"secure pki --node a@b=10.0.0.1":                              {2, "must not be empty or contain"},
		"secure pki --node 10.0.0.1":                                  {2, "is not ID=HOST"},
		"serve --id n1 --data /nowhere --http 0.0.0.0:4437":           {2, "--insecure allows it"},
		"serve --id n1 --data /nowhere --http 4437":                   {2, "is not host:port"},
		"serve --id a=b --data /nowhere":                              {2, "--id: node id"},
		"serve --id n1 --data /nowhere --long-poll=-1s":               {2, "--long-poll -1s must be at least"},
		"serve --id n1 --data /nowhere --disk-low 1":                  {2, "--disk-full 512 must be less than --disk-low 1"},
		"serve --id n1 --data /nowhere --memory-limit 0":              {2, "--memory-limit 0"},
		"serve --id n1 --data /nowhere --debug-addr 0.0.0.0:1":        {2, "must be a loopback address"},
		"serve --id n1 --data /nowhere --bootstrap n1=127.0.0.1:1":    {2, "is not ID=RAFT@HTTP"},
		"serve --id n1 --data /nowhere --log-store paper":             {2, "--log-store must be one of"},
		"key create k --may observe --tenant acme":                    {2, "observe always applies to the whole cluster"},
		"--config /nowhere/c.json version":                            {2, "no such file"},
		"append r /nowhere/events.ndjson --server http://127.0.0.1:1": {1, "no such file"},
		"cluster status --server http://127.0.0.1:1":                  {1, "no server accepted the request"},
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			code, out, err := runlog(strings.Fields(args)...)
			if code != want.code || !strings.Contains(err, want.err) {
				t.Errorf("code %d, %q", code, err)
			}
			if code != 0 && (out != "" || strings.Count(err, "\n") != 1) {
				t.Errorf("output %q, errors %q", out, err)
			}
		})
	}
}

func parseServe(t *testing.T, file string, args ...string) (*commandLine, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "c.json")
	if err := os.WriteFile(path, []byte(file), 0o644); err != nil {
		t.Fatal(err)
	}
	var cl commandLine
	if _, err := newParser(&cl).Parse(append([]string{"--config", path, "serve"}, args...)); err != nil {
		return nil, err.Error()
	}
	return &cl, ""
}

// TestConfig: the command line has priority over the environment, the environment over the file, and the file
// over the defaults.
func TestConfig(t *testing.T) {
	t.Setenv("RUNLOG_LOG_LEVEL", "warn")
	t.Setenv("RUNLOG_RAFT", "127.0.0.1:2")
	cl, err := parseServe(t, `{"id":"n9","data":"/d","bootstrap":["n9=a:1@b:2","n8=c:3@d:4"],"log-level":"debug","election-timeout":"2s",
		"memory-limit":64,"insecure":true,"raft":"127.0.0.1:1","http":"127.0.0.1:1"}`, "--http", "127.0.0.1:3")
	if err != "" {
		t.Fatal(err)
	}
	s := cl.Serve
	if s.ID != "n9" || s.ElectionTimeout.String() != "2s" || *s.MemoryLimit != 64 || !s.Insecure || s.LogStore != "wal" || len(s.Bootstrap) != 2 {
		t.Errorf("from the file: %+v", s)
	}
	if s.LogLevel != "warn" || s.Raft != "127.0.0.1:2" {
		t.Errorf("from the environment: %+v", s)
	}
	if s.HTTP != "127.0.0.1:3" {
		t.Errorf("from the command line: %+v", s)
	}
}

// TestConfigMisspelled: a key that is not a flag is an error.
func TestConfigMisspelled(t *testing.T) {
	t.Parallel()
	if _, err := parseServe(t, `{"id":"n1","data":"/d","log_level":"debug"}`); !strings.Contains(err, `there is no flag "log_level"`) {
		t.Error(err)
	}
	if _, err := parseServe(t, `{"id":`); !strings.Contains(err, "c.json") {
		t.Error(err)
	}
}

// TestConfigForms: a file may have any supported text encoding, and its values are read like flags.
func TestConfigForms(t *testing.T) {
	t.Parallel()
	const file = `{"id":" n9 ","data":"/d e ","bootstrap":["n9=a:1@b:2 "," n8=c:3@d:4"],"long-poll":" 20s","disk-low":" 2048 ","memory-limit":64}`
	utf16 := []byte{0xff, 0xfe}
	for _, c := range []byte(file) {
		utf16 = append(utf16, c, 0)
	}
	for name, text := range map[string]string{"plain": file, "mark": "\xef\xbb\xbf" + file, "UTF-16": string(utf16)} {
		cl, err := parseServe(t, text)
		if err != "" {
			t.Errorf("%s: %s", name, err)
			continue
		}
		s := cl.Serve
		if s.ID != "n9" || s.Data != "/d e " || s.LongPoll != 20*time.Second || s.DiskLow != 2048 || *s.MemoryLimit != 64 || s.Bootstrap[0] != "n9=a:1@b:2" || s.Bootstrap[1] != "n8=c:3@d:4" {
			t.Errorf("%s: %+v", name, s)
		}
	}
	for text, want := range map[string]string{
		`{"id":"n1","data":"/d","long-poll":15}`:     `--long-poll: expected duration but got "15"`,
		`{"id":"n1","data":"/d","disk-low":1.5}`:     `--disk-low: `,
		`{"id":"n1","data":"/d","disk-low":"1 GiB"}`: `--disk-low: `,
		`[{"id":"n1"}]`:                        `must contain a JSON object of flags`,
		"{\"id\":\"n1\",\n\"data\":\"/d\",\n}": `line 3: `,
		"{\n\"id\":\"n1\n}":                    `line 2: `,
		"{\n\"voter\":tru\n}":                  `line 2: `,
	} {
		if _, err := parseServe(t, text); !strings.Contains(err, want) {
			t.Errorf("%s: %q does not say %q", text, err, want)
		}
	}
}

// TestWords: white space around ids, addresses, durations, numbers and list elements is removed.
func TestWords(t *testing.T) {
	t.Setenv("RUNLOG_ID", "n1\n")
	t.Setenv("RUNLOG_LONG_POLL", " 3s ")
	t.Setenv("RUNLOG_REASON", " as it is ")
	var cl commandLine
	if _, err := newParser(&cl).Parse([]string{"serve", "--data", "/d", "--http", " 127.0.0.1:1", "--disk-low", " 700", "--bootstrap", "n1=a:1@b:2, n2=c:3@d:4 "}); err != nil {
		t.Fatal(err)
	}
	if s := cl.Serve; s.ID != "n1" || s.LongPoll != 3*time.Second || s.HTTP != "127.0.0.1:1" || s.DiskLow != 700 || s.Bootstrap[1] != "n2=c:3@d:4" {
		t.Errorf("%+v", s)
	}
	if _, err := newParser(&cl).Parse([]string{"cancel", " r ", "--within", " 2s", "--server", "http://a , http://b"}); err != nil {
		t.Fatal(err)
	}
	if c := cl.Cancel; c.RunID != "r" || c.Reason != " as it is " || c.Within != 2*time.Second || c.Server[0] != "http://a" || c.Server[1] != "http://b" {
		t.Errorf("%+v", c)
	}
}

// TestMembers: valid lists are accepted, and an error names the invalid member.
func TestMembers(t *testing.T) {
	t.Parallel()
	m, err := parseMembers([]string{"n1=127.0.0.1:5437@127.0.0.1:4437", "n2=[::1]:5437@h:80"})
	if err != nil || len(m) != 2 || m[0].ID != "n1" || m[0].Raft != "127.0.0.1:5437" || m[0].HTTP != "127.0.0.1:4437" || m[1].Raft != "[::1]:5437" {
		t.Fatalf("%+v, %v", m, err)
	}
	for _, bad := range []string{"", "n1", "n1=a:1", "=a:1@b:2", "n1=@b:2", "n1=a:1@", "n 1=a:1@b:2", "n1=a@b:2", "n1=a:1@http://b:2", "n1=a:x@b:2", "n1=a:70000@b:2"} {
		if _, err := parseMembers([]string{bad}); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
	if m, err := parseMembers([]string{" n1 = a:1 @ b:2 "}); err != nil || m[0].ID != "n1" || m[0].Raft != "a:1" || m[0].HTTP != "b:2" {
		t.Errorf("%+v, %v", m, err)
	}
	for _, twice := range []string{"n1=c:3@d:4", "n2=a:1@d:4", "n2=c:3@b:2"} {
		if _, err := parseMembers([]string{"n1=a:1@b:2", twice}); err == nil || !strings.Contains(err.Error(), "share") {
			t.Errorf("%s beside n1=a:1@b:2: %v", twice, err)
		}
	}
}

// TestDeliveryFloor: the measurement needs no cluster, and has a result for the requested readers.
func TestDeliveryFloor(t *testing.T) {
	t.Parallel()
	code, out, problem := runlog("bench", "floor", "--readers=3", "--rounds=1", "-o", "json")
	var p struct{ Readers int }
	if err := json.Unmarshal([]byte(out), &p); code != 0 || err != nil || p.Readers != 3 {
		t.Errorf("code %d, output %q, errors %q", code, out, problem)
	}
}

// TestStreamsTooLarge: a message that the server will never accept ends the benchmark with the reason.
func TestStreamsTooLarge(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(map[string]int{http.MethodPut: http.StatusCreated, http.MethodPost: http.StatusRequestEntityTooLarge}[r.Method])
	}))
	defer server.Close()
	if code, _, problem := runlog("bench", "streams", "--url", server.URL); code != 1 || !strings.Contains(problem, "--size is too large") {
		t.Errorf("code %d, errors %q", code, problem)
	}
}
