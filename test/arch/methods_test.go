package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"
)

// maxMethods bounds how many methods one type declares. Methods of embedded types count for those types. Plain functions
// do not count: rules that work on one value, such as those on the transaction in package rules, are better written as
// functions than as types that share this value.
const maxMethods = 40

func TestMethods(t *testing.T) {
	t.Parallel()
	methods := map[string]map[string]bool{} // names by type; systems may have files of their own for one method
	eachFile(t, func(folder, path string) error {
		if strings.HasSuffix(path, "_test.go") {
			return nil
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok || fn.Recv == nil {
				continue
			}
			name := folder + "." + receiver(fn.Recv.List[0].Type)
			if methods[name] == nil {
				methods[name] = map[string]bool{}
			}
			methods[name][fn.Name.Name] = true
		}
		return nil
	})
	for name, of := range methods {
		if len(of) > maxMethods {
			t.Errorf("%s has %d methods, more than %d. Write what needs only a few of its fields as functions that take them, or split "+
				"the type where its fields really fall into parts.", name, len(of), maxMethods)
		}
	}
}

// receiver returns the name of a method's type.
func receiver(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return receiver(e.X)
	case *ast.IndexExpr: // with a type parameter
		return receiver(e.X)
	case *ast.IndexListExpr:
		return receiver(e.X)
	case *ast.Ident:
		return e.Name
	}
	return ""
}
