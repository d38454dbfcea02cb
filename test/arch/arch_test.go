package arch

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/runlog/runlog/"

// engine has the folders of a node, from the binary down to the vocabulary. Each imports only those after it.
var engine = []string{"cmd", "server", "gateway", "raftlog", "fsm", "projection", "event"}

// nodeFolders are the parts of event that the client does not import itself.
var nodeFolders = []string{
	"event/accesskey", "event/childrun", "event/command", "event/grammar", "event/imports", "event/interrupts", "event/reads", "event/retries",
}

// ours says which packages of this module a folder's shipped code may import. A folder that is
// not listed has the rules of the folder above it, or may import none. The packages in internal, except test, import only each other.
var ours = map[string][]string{
	"event":                       {"internal/rawjson"},
	"projection":                  {"event", "internal/modelcall", "internal/rawjson", "internal/traceparent"},
	"fsm":                         {"event", "projection", "internal/durable", "internal/modelcall", "internal/prices", "internal/timetable", "internal/watchdog"},
	"raftlog":                     {"event", "fsm", "raftlog/lease", "internal/address", "internal/diskspace", "internal/durable", "internal/firstbyte", "internal/watchdog"},
	"server/archive":              {"event", "projection", "fsm", "raftlog", "internal/remotewait", "internal/diskspace", "internal/durable", "internal/tempfile", "internal/rawjson"},
	"raftlog/lease":               {"event"},
	"gateway":                     {"event", "projection", "raftlog", "docs", "js", "python", "gateway/ui", "internal/memory", "internal/forwardedport", "internal/rawjson", "internal/socket", "internal/sse", "internal/timetable", "internal/version"},
	"client":                      {"event", "internal/textfile", "internal/rawjson", "internal/traceparent", "internal/webproxy"},
	"cmd/runlog/internal/acphost": {"event", "client", "internal/address", "internal/jsonrpc", "internal/rawjson", "internal/sse"},
	"server/secure":               {"event", "internal/textfile", "internal/durable", "internal/firstbyte", "internal/socket"},
	"docs":                        {},
	"js":                          {},
	"python":                      {},
	"gateway/ui":                  {},
	"server":                      {"event", "projection", "internal/traceparent", "fsm", "server/archive", "raftlog", "gateway", "client", "server/secure", "internal/address", "internal/dirlock", "internal/diskspace", "internal/durable", "internal/openfiles", "internal/prices", "internal/forwardedport"},
	"cmd/packages":                {"gateway"},
	"cmd/versions":                {"js", "python", "internal/version"},
	"cmd/runlog":                  {"event", "internal/textfile", "projection", "fsm", "server/archive", "raftlog", "gateway", "server", "client", "cmd/runlog/internal/acphost", "server/secure", "internal/address", "internal/dirlock", "internal/diskspace", "internal/durable", "internal/freeport", "internal/memory", "internal/openfiles", "internal/prices", "internal/socket", "internal/timetable", "internal/rawjson", "internal/webproxy"},
}

// parts says which packages of this module one below another of ours may import, where that is less than its top folder may: so the
// parts of fsm, raftlog and gateway have an order, too, and know nothing of the node, or the API, that is made of them.
var parts = map[string][]string{
	"server/archive/backup": {"event", "event/command", "fsm", "fsm/index", "fsm/stored", "raftlog/applied", "raftlog/datadir", "server/archive/bucket", "server/archive/tables", "internal/tempfile"},
	"server/archive/bucket": {"internal/durable"},
	"server/archive/tables": {"event", "event/scan", "projection", "internal/rawjson"},

	"client/internal/inflight":  {},
	"client/internal/ssereader": {"event"},

	"event/accesskey":  {"event", "event/command"},
	"event/alignment":  {"event", "event/grammar", "event/scan"},
	"event/childrun":   {"event", "event/scan"},
	"event/command":    {"event", "event/childrun", "event/encoding", "event/scan", "internal/rawjson"},
	"event/encoding":   {},
	"event/grammar":    {"event", "event/scan"},
	"event/imports":    {"event"},
	"event/interrupts": {"event", "event/scan"},
	"event/reads":      {"event"},
	"event/retries":    {"event", "event/scan"},
	"event/slots":      {"event", "event/childrun", "event/command"},
	"event/scan":       {},

	"projection": {"event", "event/childrun", "event/command", "event/encoding", "event/grammar", "event/imports", "event/interrupts", "event/reads", "event/retries", "event/scan", "internal/modelcall", "internal/rawjson", "projection/export", "projection/failedstep", "projection/internal/agui", "projection/internal/chat", "projection/internal/jsonbytes", "projection/internal/jsonpatch", "projection/spending"},

	"projection/internal/jsonbytes": {"event/scan"},
	"projection/internal/jsonpatch": {"event/scan", "projection/internal/jsonbytes"},
	"projection/internal/chat":      {"event", "event/scan", "projection/export", "projection/internal/jsonbytes", "projection/internal/jsonpatch"},
	"projection/internal/agui":      {"event", "event/scan", "projection/internal/chat", "projection/internal/jsonbytes"},
	"projection/internal/foldtest":  {"event", "projection/internal/jsonbytes"},

	"projection/connect": {"event", "event/scan", "projection", "projection/internal/agui", "projection/internal/chat", "projection/internal/jsonbytes"},
	"projection/prompt":  {"event", "event/scan", "projection", "projection/export", "projection/internal/chat", "projection/internal/jsonbytes"},

	"projection/export":       {"event", "event/scan"},
	"projection/continuation": {"event", "event/interrupts", "event/reads", "event/retries", "event/scan", "internal/rawjson", "projection", "projection/failedstep"},

	"projection/failedstep": {"event", "event/scan"},

	"projection/privatelist": {"event", "event/scan"},

	"projection/runtrace": {"event", "event/childrun", "event/scan", "projection", "projection/spending", "internal/traceparent"},
	"projection/spending": {"event", "event/encoding", "event/scan", "internal/modelcall"},
	"projection/steptree": {"event", "event/scan", "projection/failedstep", "projection/spending"},

	"fsm/badgerdb": {},
	"fsm/index":    {"event", "event/command", "event/encoding", "projection/words", "internal/durable"},
	"fsm/upkeep":   {"event", "event/command", "fsm/badgerdb", "fsm/stored"},
	"fsm/stored":   {"event", "event/childrun", "event/command", "event/encoding", "event/grammar", "event/interrupts", "event/reads", "event/slots", "projection", "fsm/badgerdb", "internal/durable", "internal/memory"},

	"fsm/internal/state":       {"event", "event/childrun", "event/command", "event/grammar", "event/interrupts", "event/retries", "fsm/badgerdb", "fsm/stored", "internal/memory"},
	"fsm/internal/rules":       {"event", "event/childrun", "event/command", "event/grammar", "event/interrupts", "event/retries", "event/scan", "projection", "fsm/badgerdb", "fsm/stored", "fsm/internal/state"},
	"fsm/internal/read":        {"event", "event/childrun", "event/command", "event/interrupts", "event/reads", "projection", "projection/spending", "fsm/badgerdb", "fsm/index", "fsm/stored", "fsm/upkeep", "fsm/internal/state", "internal/timetable", "internal/memory"},
	"fsm/internal/project":     {"event", "event/childrun", "event/grammar", "event/interrupts", "event/reads", "event/retries", "projection", "projection/continuation", "projection/privatelist", "fsm/stored", "fsm/internal/read", "fsm/internal/state", "internal/memory"},
	"fsm/internal/search":      {"event", "event/childrun", "event/command", "event/imports", "event/reads", "projection", "projection/spending", "projection/words", "fsm/index", "fsm/stored", "fsm/internal/read", "fsm/internal/state", "internal/memory", "internal/modelcall", "internal/prices", "internal/timetable"},
	"fsm/internal/machinetest": {"event", "event/command", "fsm", "fsm/internal/state"},

	"raftlog/telemetry": {},
	"raftlog/transport": {"raftlog/telemetry", "internal/firstbyte"},
	"raftlog/failover":  {"raftlog/peer"},
	"raftlog/peer":      {},
	"raftlog/damage":    {"fsm/stored", "internal/durable"},
	"raftlog/datadir":   {"internal/durable"},
	"raftlog/logstore":  {"event/command", "internal/durable", "raftlog/telemetry", "raftlog/damage"},
	"raftlog/guard":     {"event", "event/command", "internal/watchdog", "raftlog/damage", "raftlog/logstore"},
	"raftlog/snapshot":  {"internal/durable", "raftlog/damage"},
	"raftlog/trimming":  {},
	"raftlog/applied":   {},
	"raftlog/startup":   {"raftlog/damage", "raftlog/logstore", "raftlog/snapshot"},
	"raftlog/offline":   {"event/command", "raftlog/damage", "raftlog/datadir", "raftlog/logstore", "raftlog/snapshot", "raftlog/startup"},
	"raftlog/repair":    {"internal/durable", "raftlog/damage", "raftlog/datadir", "raftlog/logstore", "raftlog/snapshot", "raftlog/startup"},

	"cmd/runlog/internal/acphost/process":     {"event", "client", "cmd/runlog/internal/acphost", "cmd/runlog/internal/acphost/front", "internal/address"},
	"cmd/runlog/internal/acphost/front":       {},
	"cmd/runlog/internal/acphost/translation": {"event", "internal/jsonrpc", "internal/rawjson"},

	"server/tracing": {"event", "event/childrun", "event/command", "event/reads", "event/scan", "projection/runtrace", "gateway", "raftlog", "internal/traceparent"},

	"server/secure/pki": {"event/accesskey", "server/secure", "internal/durable"},

	"gateway/attachment": {"event", "event/scan", "gateway/request", "internal/memory"},
	"gateway/known":      {},

	"gateway/internal/createhint":  {"event"},
	"gateway/internal/inspect":     {"gateway/request"},
	"gateway/internal/manual":      {"docs", "js", "python"},
	"gateway/internal/markdown":    {"event", "event/reads", "projection", "projection/export"},
	"gateway/internal/review":      {"event", "event/command", "event/interrupts", "gateway/flow", "gateway/replica"},
	"gateway/internal/names":       {"gateway/response"},
	"gateway/internal/hosthistory": {"event", "event/command", "event/reads", "projection", "gateway/access", "internal/memory"},
	"gateway/internal/summary":     {"event", "projection", "projection/prompt", "gateway/response", "gateway/request", "internal/memory"},

	"gateway/response": {"event", "event/reads", "raftlog", "internal/rawjson"},
	"gateway/flow":     {"gateway/response", "internal/remotewait", "internal/memory", "internal/socket", "internal/sse", "event", "internal/rawjson"},
	"gateway/request":  {"event", "event/command", "event/interrupts", "event/scan", "gateway/internal/names", "gateway/response", "gateway/flow", "internal/remotewait", "internal/socket"},
	"gateway/access":   {"event", "event/accesskey", "event/childrun", "event/command", "event/interrupts", "event/reads", "event/scan", "internal/rawjson", "projection", "raftlog", "gateway/response", "gateway/flow", "gateway/request"},
	"gateway/replica":  {"event", "event/command", "event/reads", "gateway/access", "gateway/response", "gateway/flow", "gateway/request"},
	"gateway/agents":   {"event", "event/command", "gateway/access", "gateway/response", "gateway/request", "gateway/replica"},
	"gateway/appends":  {"event", "event/command", "event/scan", "gateway/internal/createhint", "raftlog", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica", "gateway/leases"},
	"gateway/leases":   {"event", "event/command", "raftlog", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica"},
	"gateway/replay":   {"event", "event/alignment", "event/command", "gateway/internal/createhint", "raftlog", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica"},
	"gateway/streams":  {"event", "event/command", "event/scan", "gateway/internal/createhint", "gateway/internal/names", "raftlog", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica", "internal/rawjson", "internal/sse"},
	"gateway/runs":     {"event", "event/childrun", "event/command", "event/imports", "event/interrupts", "event/reads", "event/retries", "gateway/internal/hosthistory", "gateway/internal/markdown", "gateway/internal/summary", "gateway/attachment", "gateway/known", "projection", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica", "gateway/leases", "internal/rawjson"},
	"gateway/tail":     {"event", "event/childrun", "event/command", "event/reads", "event/scan", "gateway/attachment", "projection", "projection/connect", "projection/privatelist", "projection/steptree", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica", "internal/memory", "internal/rawjson", "internal/sse"},
	"gateway/threads":  {"event", "event/childrun", "event/command", "event/reads", "gateway/internal/hosthistory", "gateway/internal/markdown", "gateway/internal/summary", "gateway/attachment", "gateway/known", "projection", "projection/connect", "projection/prompt", "projection/export", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica", "gateway/leases", "gateway/runs", "gateway/tail", "internal/memory", "internal/rawjson", "internal/sse"},
	"gateway/skip":     {"event", "event/command", "gateway/access", "gateway/response", "gateway/flow", "gateway/request"},
	"gateway/search":   {"event", "event/reads", "projection/words", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica", "internal/timetable"},
	"gateway/admin":    {"event", "event/accesskey", "event/command", "gateway/access", "gateway/response", "gateway/flow", "gateway/request", "gateway/replica"},
	"gateway/web":      {"docs", "js", "python", "gateway/ui", "internal/version", "gateway/internal/manual", "gateway/access", "gateway/response", "gateway/request"},
}

// homes says where an engine may be imported; tests may use rapid everywhere.
var homes = map[string][]string{
	"github.com/dgraph-io/badger/":         {"fsm"},
	"github.com/hashicorp/raft":            {"raftlog", "fsm"},
	"github.com/hashicorp/raft-boltdb":     {"raftlog/logstore"},
	"github.com/hashicorp/raft-wal":        {"raftlog/logstore"},
	"go.etcd.io/bbolt":                     {"raftlog/logstore"},
	"github.com/gin-gonic/gin":             {"gateway"},
	"github.com/minio/":                    {"server/archive/bucket"},
	"github.com/parquet-go/":               {"server/archive/tables"},
	"github.com/yuin/goldmark":             {"gateway/internal/manual"},
	"go.opentelemetry.io/":                 {"server/tracing"},
	"github.com/netresearch/go-cron":       {"internal/timetable"},
	"github.com/alecthomas/kong":           {"cmd/runlog"},
	"pgregory.net/rapid":                   {"projection/internal/foldtest"},
	"github.com/anishathalye/porcupine":    {},
	"github.com/google/nftables":           {},
	"github.com/getkin/kin-openapi/":       {},
	"github.com/rogpeppe/go-internal/":     {"projection/internal/foldtest"},
	"github.com/prometheus/client_golang/": {"fsm", "raftlog", "gateway", "server"},
}

// free folders are about the others, hold nothing that the binary is made of, and may import all of ours.
func free(folder string) bool {
	if _, listed := ours[top(folder)]; listed {
		return false
	}
	for _, f := range []string{"internal/test", "proptest", "test", "examples"} {
		if folder == f || strings.HasPrefix(folder, f+"/") {
			return true
		}
	}
	return false
}

var root = filepath.Join("..", "..")

// eachFile visits the module's Go files; folder is seen from the root, with slashes.
func eachFile(t *testing.T, visit func(folder, path string) error) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != root || d.Name() == "testdata" || d.Name() == "node_modules") {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(path, ".go") {
			return nil
		}
		folder, err := filepath.Rel(root, filepath.Dir(path))
		if err != nil {
			return err
		}
		return visit(filepath.ToSlash(folder), path)
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestImports(t *testing.T) {
	t.Parallel()
	files := map[string]int{} // shipped Go files by folder
	used := map[string]bool{} // "a package's rule, what it allows"
	eachFile(t, func(folder, path string) error {
		if !strings.HasSuffix(path, "_test.go") {
			files[folder]++
		}
		return checkFile(t, folder, path, used)
	})
	for _, rules := range []map[string][]string{ours, parts} {
		for folder, allowed := range rules {
			for _, rest := range allowed {
				if !used[folder+" "+rest] {
					t.Errorf("%s may import %s, and does not: take that back", folder, rest)
				}
			}
		}
	}
	for _, must := range slices.Concat(engine[1:], []string{"cmd/runlog", "client"}) {
		if files[must] == 0 {
			t.Errorf("no package in %s", must)
		}
	}
	for folder, n := range files { // a package of one file documents itself there
		if _, err := os.Stat(filepath.Join(root, folder, "doc.go")); err != nil && n > 1 {
			t.Errorf("%s has no doc.go", folder)
		}
	}
}

// checkFile holds one file to the rules, and notes in used which of them it needs.
func checkFile(t *testing.T, folder, path string, used map[string]bool) error {
	f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
	if err != nil {
		return err
	}
	test := strings.HasSuffix(path, "_test.go")
	for _, spec := range f.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return err
		}
		if rest, ok := strings.CutPrefix(imported, module); ok && !test && !free(folder) {
			allowed := slices.Contains(ours[top(folder)], top(rest)) || top(rest) == top(folder)
			used[top(folder)+" "+top(rest)], used[folder+" "+rest] = true, true
			if part, ok := parts[folder]; ok {
				allowed = slices.Contains(part, rest)
			}
			if rest == "internal/sleep" { // like the standard library, it is for everybody
				allowed = true
			}
			if strings.HasPrefix(folder, "internal/") { // no table can allow more
				allowed = strings.HasPrefix(rest, "internal/") && !free(rest)
			}
			if slices.Contains(nodeFolders, rest) && top(folder) == "client" { // programs get only package event
				allowed = false
			}
			if !allowed || importsUpwards(folder, rest) { // no table can allow that either
				t.Errorf("%s imports %s", path, rest)
			}
		}
		if home, ok := homeOf(imported); ok && !test && !free(folder) && !slices.Contains(home, folder) && !slices.Contains(home, top(folder)) {
			t.Errorf("%s imports %s, which has its home in %v", path, imported, home)
		}
		if base := filepath.Base(imported); strings.HasPrefix(imported, module) && slices.Contains([]string{"util", "utils", "common", "helpers", "types", "manager"}, base) {
			t.Errorf("%s imports %s: name it after its idea", path, imported)
		}
	}
	return nil
}

// top returns the folder whose rules apply: the nearest one in ours, or else its first element, or two under internal.
func top(folder string) string {
	for f := folder; f != "."; f = filepath.ToSlash(filepath.Dir(f)) {
		if _, listed := ours[f]; listed {
			return f
		}
	}
	parts := strings.SplitN(folder, "/", 3)
	if parts[0] == "internal" && len(parts) > 1 {
		return parts[0] + "/" + parts[1]
	}
	return parts[0]
}

// importsUpwards reports whether both folders belong to the engine, and the imported one comes first in it.
func importsUpwards(folder, imported string) bool {
	position := func(f string) int {
		first, _, _ := strings.Cut(f, "/")
		return slices.Index(engine, first)
	}
	return position(imported) >= 0 && position(imported) < position(folder)
}

// homeOf returns the folders where a package of an engine may be imported; the longest prefix counts.
func homeOf(imported string) (home []string, ok bool) {
	longest := -1
	for prefix, folders := range homes {
		if (imported == prefix || strings.HasPrefix(imported, prefix)) && len(prefix) > longest {
			home, ok, longest = folders, true, len(prefix)
		}
	}
	return home, ok
}
