package gateway

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/event"
)

// Handlers never choose the status of an error. Only the code for the problem table and the readiness check
// do.
func TestStatusesComeFromTheTable(t *testing.T) {
	t.Parallel()
	allowed := map[string]bool{"problem.go": true, "health.go": true, "unavailable_node.go": true, "control_problem.go": true, "audit.go": true}
	fset := token.NewFileSet()
	names, err := filepath.Glob("*.go")
	below, belowErr := filepath.Glob("*/*.go")
	if err := errors.Join(err, belowErr); err != nil || len(names) == 0 || len(below) == 0 {
		t.Fatal(names, below, err)
	}
	names = append(names, below...)
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") || allowed[filepath.Base(name)] {
			continue
		}
		file, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && strings.HasPrefix(sel.Sel.Name, "Status") {
				switch sel.Sel.Name {
				case "StatusContinue", "StatusOK", "StatusCreated", "StatusAccepted", "StatusNoContent", "StatusFound", "StatusMovedPermanently", "StatusNotModified", "Status", "StatusCode",
					"StatusRunning", "StatusLost", "StatusCancelled", "StatusCompleted", "StatusFailed", "StatusWaiting", "StatusSet": // the status of a run
				default:
					t.Errorf("%s: %s", fset.Position(n.Pos()), sel.Sel.Name)
				}
			}
			return true
		})
	}
}

func TestUnknownRoutes(t *testing.T) {
	t.Parallel()
	h := start(t)
	for _, path := range []string{"/v2", "/v1/runs/r/nothing", "/v1/runs/", "/v1/runs/r/events/", "/v1//runs", "/v1/runs/r/events/../../x"} {
		h.problem(404, "not_found", "GET", path, "")
	}
	for path, methods := range map[string][]string{"/v1/runs": {"GET", "POST"}, "/v1/runs/r": {"DELETE", "GET", "PATCH"}, "/v1/cluster": {"GET"}} {
		r := h.problem(405, "method_not_allowed", "PUT", path, "x")
		for _, m := range methods {
			if !strings.Contains(r.header.Get("Allow"), m) {
				t.Errorf("%s: Allow %q lacks %s", path, r.header.Get("Allow"), m)
			}
		}
	}
}

type panickingFinder struct{ Finder }

func (panickingFinder) ThreadSummary(context.Context, event.ThreadID) (event.Summary, error) {
	panic("secret")
}

// The summaries of threads are computed in other goroutines. A panic there also ends only its request.
func TestPanicInASummaryIsAnswered(t *testing.T) {
	t.Parallel()
	h := start(t, func(c *Config) { c.Finder = panickingFinder{c.Finder} })
	h.run("r")
	if r := h.problem(500, "internal", "GET", "/v1/threads?summary=true", ""); strings.Contains(string(r.body), "goroutine") {
		t.Errorf("answer %s", r)
	}
}

// A handler that panics ends only its own request, and the client does not learn the reason.
func TestPanicIsAnswered(t *testing.T) {
	t.Parallel()
	h := start(t)
	e := h.gw.plain.(*gin.Engine)
	e.GET("/panic", h.gw.handle("panic", func(*gin.Context) error { panic("secret") }))
	r := h.problem(500, "internal", "GET", "/panic", "")
	if strings.Contains(string(r.body), "secret") {
		t.Errorf("answer %s", r)
	}
}
