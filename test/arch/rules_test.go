package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const rulesFolder = "fsm/internal/rules"

// pureFolders are the parts of event and projection that the rules and their state use.
var pureFolders = []string{
	"event/childrun", "event/command", "event/encoding", "event/grammar", "event/interrupts", "event/reads", "event/retries", "event/scan", "event/slots",
	"projection", "projection/internal/agui", "projection/internal/chat", "projection/internal/jsonbytes", "projection/internal/jsonpatch",
}

// calendarFile may import time, because it parses dates. It may use only calendarNames, which read no clock and no zone.
const calendarFile = "event/interrupts/terms.go"

var calendarNames = []string{"Date", "DateOnly", "Month", "Parse", "UTC"}

// impurePackages give other results on another node. So do the packages below them.
var impurePackages = []string{
	"time", "os", "math/rand", "crypto/rand", "hash/maphash", "net", "runtime", "syscall", module + "internal/sleep", module + "event/accesskey",
}

// impureMethods are those of the state that read this node's clock or the archive.
var impureMethods = []string{"Clock", "ClockLocked", "ClocksNow", "ReadBlocks"}

// TestRules: the rules of Apply are pure, they export one function, and only fsm imports them.
func TestRules(t *testing.T) {
	t.Parallel()
	var exported []string
	eachFile(t, func(folder, path string) error {
		if !strings.HasPrefix(folder, "fsm/") { // the compiler keeps out the packages outside of fsm
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		switch {
		case folder != rulesFolder && imports(f, module+rulesFolder):
			t.Errorf("%s imports the rules, and only fsm may", path)
		case folder == rulesFolder && !strings.HasSuffix(path, "_test.go"):
			checkPure(t, path, f)
			for _, d := range f.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && fn.Name.IsExported() {
					exported = append(exported, fn.Name.Name)
				}
			}
		}
		return nil
	})
	if !slices.Equal(exported, []string{"Apply"}) {
		t.Errorf("the rules export the functions %v, want only Apply", exported)
	}
}

// TestCalledPackagesArePure: what Apply calls must give the same result on every node, too.
func TestCalledPackagesArePure(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	eachFile(t, func(folder, path string) error {
		if !slices.Contains(pureFolders, folder) || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		seen[folder] = true
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		// net/url only converts texts, unlike the package above it.
		f.Imports = slices.DeleteFunc(f.Imports, func(spec *ast.ImportSpec) bool { return spec.Path.Value == `"net/url"` })
		checkPure(t, path, f)
		return nil
	})
	if len(seen) != len(pureFolders) {
		t.Errorf("found only %v of %v", seen, pureFolders)
	}
}

func checkPure(t *testing.T, path string, f *ast.File) {
	t.Helper()
	calendar := strings.HasSuffix(filepath.ToSlash(path), calendarFile)
	for _, pkg := range impurePackages {
		if imports(f, pkg) && (pkg != "time" || !calendar) {
			t.Errorf("%s imports %s: put the value into the command", path, pkg)
		}
	}
	for n := range ast.Preorder(f) {
		if name, ok := n.(*ast.SelectorExpr); ok && calendar && types.ExprString(name.X) == "time" && !slices.Contains(calendarNames, name.Sel.Name) {
			t.Errorf("%s uses time.%s, and may only compute dates", path, name.Sel.Name)
		}
		if call, ok := n.(*ast.CallExpr); ok {
			if method, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains(impureMethods, method.Sel.Name) {
				t.Errorf("%s calls %s, whose result differs between nodes", path, method.Sel.Name)
			}
		}
	}
}

// imports reports whether a file imports a package, or one below it.
func imports(f *ast.File, pkg string) bool {
	return slices.ContainsFunc(f.Imports, func(spec *ast.ImportSpec) bool {
		return strings.HasPrefix(strings.Trim(spec.Path.Value, `"`)+"/", pkg+"/")
	})
}
