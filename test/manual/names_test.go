package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	arrow    = regexp.MustCompile(`(?m)^ +\w+-?->>\w+: (.*)$`)
	codeSpan = regexp.MustCompile("`([^`\n ]+)`")
	// goName matches a name after its package or type, or a single word that is not very short and not in capitals.
	goName = regexp.MustCompile(`^(\w+(\.\w+)+|[a-z]+[A-Z]\w*|[A-Z][a-z]\w*|[a-z]{4,})$`)
)

// otherWords look like names of our Go code, and are none.
var otherWords = strings.Fields(`later then returns leader memory chunks from Badger heartbeats meanwhile ends retry
	raft.Apply EventSource doc.go internal`)

// TestGoNames: the names in the steps of diagrams and in code spans exist, with the package and type that the page says.
func TestGoNames(t *testing.T) {
	t.Parallel()
	names := declared(t)
	for path, atLeast := range map[string]int{"internals/journey.md": 60, "internals/architecture.md": 10} {
		text, checked := page(t, path), 0
		for _, m := range slices.Concat(arrow.FindAllStringSubmatch(text, -1), codeSpan.FindAllStringSubmatch(text, -1)) {
			line := strings.ReplaceAll(m[1], "<br>", " ")
			for word := range strings.FieldsFuncSeq(line, func(r rune) bool { return strings.ContainsRune(" ,:()[]", r) }) {
				if !goName.MatchString(word) || slices.Contains(otherWords, word) {
					continue
				}
				if checked++; !names[word] {
					t.Errorf("%s names %s, which the code does not have", path, word)
				}
			}
		}
		if checked < atLeast {
			t.Errorf("%s: only %d names found", path, checked)
		}
	}
}

// declared returns the packages, types, functions and methods of the server and the client. A method is there as
// pkg.Type.Method, Type.Method and Method.
func declared(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for _, folder := range []string{"event", "projection", "fsm", "raftlog", "gateway", "client", "server", "internal/sse"} {
		err := filepath.WalkDir(filepath.Join(root, folder), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				addNames(names, f)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

func addNames(names map[string]bool, f *ast.File) {
	add := func(parts ...string) {
		for i := range parts {
			names[strings.Join(parts[i:], ".")] = true
		}
	}
	pkg := f.Name.Name
	add(pkg)
	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.TypeSpec:
			add(pkg, n.Name.Name)
		case *ast.FuncDecl:
			if n.Recv == nil {
				add(pkg, n.Name.Name)
			} else {
				receiver, _, _ := strings.Cut(types.ExprString(n.Recv.List[0].Type), "[")
				add(pkg, strings.TrimPrefix(receiver, "*"), n.Name.Name)
			}
		}
	}
}
