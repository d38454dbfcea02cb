package gateway

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/runlog/runlog/gateway/request"
)

// withoutNode returns a gateway for tests of the router, whose requests never reach a node.
func withoutNode(t *testing.T) *Gateway {
	t.Helper()
	g, err := New(Config{Log: struct{ Log }{}, Reader: struct{ Reader }{}, Cluster: struct{ Cluster }{}})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// Handlers never choose the status of an error. Only the code for the problem table and the readiness check
// do.
func TestStatusesComeFromTheTable(t *testing.T) {
	t.Parallel()
	allowed := map[string]bool{"problem.go": true, "health.go": true, "unavailable_node.go": true, "subscription_errors.go": true, "audit.go": true}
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

// A handler that panics ends only its own request, and the client does not learn the reason.
func TestPanicBecomesAProblem(t *testing.T) {
	t.Parallel()
	g := withoutNode(t)
	g.plain.(*gin.Engine).GET("/panic", g.handle("panic", func(*gin.Context) error { panic("secret") }))
	w := httptest.NewRecorder()
	g.ServeHTTP(w, httptest.NewRequest("GET", "/panic", http.NoBody))
	body := w.Body.String()
	isProblem := w.Code == 500 && w.Header().Get("Content-Type") == "application/problem+json" && strings.Contains(body, `"code":"internal"`)
	if !isProblem || strings.Contains(body, "secret") {
		t.Errorf("response %d %v %s", w.Code, w.Header(), body)
	}
}

// undeclared has a route without a need.
type undeclared struct{}

func (undeclared) Routes(route request.Router) {
	route("GET", "/v1/new", nil, func(*gin.Context) error { return nil })
}

func TestNodeDoesNotStartWithAnUndeclaredRoute(t *testing.T) {
	t.Parallel()
	g := withoutNode(t)
	g.resources = append(g.resources, undeclared{})
	if _, err := g.newEngine(); err == nil || !strings.Contains(err.Error(), "GET /v1/new") {
		t.Errorf("%v", err)
	}
}
