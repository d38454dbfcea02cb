package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var readerFolders = []string{"fsm/internal/read", "fsm/internal/project", "fsm/internal/search"}

// changingMethods are those of the state that only the rules or the machine may call.
var changingMethods = strings.Fields(`Adopt Change CountUsed Cut Drop ForgetRecent ForgetRun ForgetStream ForgetUsed
	InterruptsOf ProducersOf InterruptsThatNeed ResetCaches StopLocked TouchIndex UsedIDs WrittenNames`)

// replicatedData matches an expression that goes through a replicated field of the state. Its group begins with that field.
var replicatedData = regexp.MustCompile(`\b(?:s|[sS]tate)\.((?:AccessKeys|Active|Agents|Archive|Expiries|Frozen|Locks|OpenRuns|Roster|Schedules|Sources|StreamNames|Subs)\b.*)`)

// readingCalls are the calls on replicated fields that change no decision of Apply.
var readingCalls = strings.Fields(`Agents.Load Agents.Load().Of Roster.Load Roster.Load().EraAt Subs.Find
	OpenRuns.ByAgent OpenRuns.CleansUpAfterFailure OpenRuns.DeferredOn OpenRuns.InThread OpenRuns.Inbox OpenRuns.Queued OpenRuns.Recent.Front
	OpenRuns.RecentRoots.Front OpenRuns.ShowConcurrency OpenRuns.ShowLimit OpenRuns.Timeouts.Due OpenRuns.Waits
	Schedules.Due Schedules.Find Schedules.From Schedules.SetDue Schedules.TakeUnchecked`)

// TestReadersChangeNothing looks only at the syntax. So it does not find a change through a variable that points into the state.
func TestReadersChangeNothing(t *testing.T) {
	t.Parallel()
	eachFile(t, func(folder, path string) error {
		if !slices.Contains(readerFolders, folder) || strings.HasSuffix(path, "_test.go") {
			return nil
		}
		files := token.NewFileSet()
		f, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(f) {
			if changesState(n) {
				t.Errorf("%s: a reader changes the state. If this call only reads, add it to readingCalls", files.Position(n.Pos()))
			}
		}
		return nil
	})
}

func changesState(n ast.Node) bool {
	replicated := func(e ast.Expr) bool { return replicatedData.MatchString(types.ExprString(e)) }
	switch n := n.(type) {
	case *ast.AssignStmt:
		return slices.ContainsFunc(n.Lhs, replicated)
	case *ast.IncDecStmt:
		return replicated(n.X)
	case *ast.CallExpr:
		switch fun := n.Fun.(type) {
		case *ast.Ident:
			return (fun.Name == "delete" || fun.Name == "clear") && replicated(n.Args[0])
		case *ast.SelectorExpr:
			name := types.ExprString(fun)
			if m := replicatedData.FindStringSubmatch(name); m != nil {
				return !slices.Contains(readingCalls, m[1])
			}
			return slices.Contains(changingMethods, fun.Sel.Name) && name != "strings.Cut" && name != "bytes.Cut"
		}
	}
	return false
}
