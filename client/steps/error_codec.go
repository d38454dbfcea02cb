package steps

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/runlog/runlog/event"
)

// A new host does not have the Go error with which a step has failed. This file describes an error as JSON: its type, its
// text, its codes, and a hash (a mark) of each error that it wraps, so that errors.Is works on every host. A "tree" is the
// list of an error and all errors that it wraps, the outermost first.

// cause is the stored form of a [Cause].
type cause struct {
	Name    string   `json:"name"`
	Message string   `json:"message"`
	Code    any      `json:"code,omitempty"` // a string or a number
	Status  int64    `json:"status,omitempty"`
	Marks   []string `json:"is,omitempty"` // see markOf
	// Refusal is the text of an [event.TooLarge] in the tree. runlog itself has written it, so readers of the run may see it.
	Refusal string `json:"refusal,omitempty"`
	// Public is what the program has chosen to tell readers.
	Public *publicText `json:"public,omitempty"`
}

// marksField is the name of cause.Marks in JSON.
const marksField = "is"

func (c cause) encode() json.RawMessage { return encode(c).Raw }

// causeOf describes the outermost error of a tree. The wrapped errors can supply its name, code and status.
func causeOf(tree []error) cause {
	// The name is that of the first type that is no mere wrapper from fmt.Errorf or errors.Join.
	named := tree[0]
	for _, e := range tree {
		if name := typeOf(e); !strings.HasPrefix(name, "fmt.") && name != "errors.joinError" {
			named = e
			break
		}
	}
	c := cause{Name: clipped(typeOf(named)), Message: clipped(tree[0].Error()), Marks: marksOf(tree), Public: publicIn(tree)}
	// Go from the inside out, so that the code and the status of the outermost error win.
	for _, e := range slices.Backward(tree) {
		if tooLarge, ok := e.(*event.TooLarge); ok {
			c.Refusal = clipped(tooLarge.Error())
		}
		if code := firstProperty(e, isCode, "Code", "ErrorCode"); code.CanInt() {
			c.Code = code.Int()
		} else if code.CanUint() {
			c.Code = code.Uint()
		} else if code.IsValid() {
			c.Code = clipped(code.String())
		}
		if status := firstProperty(e, reflect.Value.CanInt, "StatusCode", "HTTPStatusCode", "Status"); status.IsValid() {
			c.Status = status.Int()
		}
	}
	return c
}

func typeOf(err error) string {
	if _, ok := err.(*panicked); ok {
		return "panic"
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", err), "*")
}

func isCode(v reflect.Value) bool { return v.Kind() == reflect.String || v.CanInt() || v.CanUint() }

// firstProperty returns the first method result or field of an error that fits and is not zero. The clients of providers have
// no common interface for codes, and most use fields. The result is not valid if there is none.
func firstProperty(err error, fits func(reflect.Value) bool, names ...string) reflect.Value {
	if _, ok := err.(*Error); ok {
		// This is the failure of an inner step. Its field Code is runlog's own, and failure.ofStep passes its cause on.
		return reflect.Value{}
	}
	for _, name := range names {
		if v := methodOrField(err, name); v.IsValid() && fits(v) && !v.IsZero() {
			return v
		}
	}
	return reflect.Value{}
}

// methodOrField returns the result of an error's method with this name, or else its field. The result is not valid if
// the error has neither.
func methodOrField(err error, name string) reflect.Value {
	defer func() { _ = recover() }() // reflect panics if the method or field belongs to an embedded nil pointer
	v := reflect.ValueOf(err)
	if m := v.MethodByName(name); m.IsValid() && m.Type().NumIn() == 0 && m.Type().NumOut() == 1 {
		return m.Call(nil)[0]
	}
	if v = reflect.Indirect(v); v.Kind() == reflect.Struct {
		return v.FieldByName(name)
	}
	return reflect.Value{}
}

// maxMarks limits the marks of one cause.
const maxMarks = 32

// matchedByMethods are the errors of the standard library that other errors match with a method Is, as syscall.ENOENT
// matches fs.ErrNotExist.
var matchedByMethods = []error{
	context.Canceled, context.DeadlineExceeded, errors.ErrUnsupported, os.ErrDeadlineExceeded,
	fs.ErrInvalid, fs.ErrPermission, fs.ErrExist, fs.ErrNotExist, fs.ErrClosed,
}

// markOf identifies an error in all processes, by its type and its text. Stored marks depend on it. A mark is the
// first 8 bytes of SHA-256 over the type, a zero byte and the text, in hex.
func markOf(err error) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%v", typeOf(err), err))
	return hex.EncodeToString(sum[:8])
}

// marksOf returns the marks of the errors that errors.Is finds in the outermost error of a tree.
func marksOf(tree []error) (marks []string) {
	add := func(more ...string) {
		for _, m := range more {
			if len(marks) < maxMarks+len(matchedByMethods) && !slices.Contains(marks, m) {
				marks = append(marks, m)
			}
		}
	}
	for _, target := range matchedByMethods {
		if errors.Is(tree[0], target) {
			add(markOf(target))
		}
	}
	for _, e := range tree {
		if failed, ok := e.(*Error); ok {
			// The failure of an inner step wraps nothing, but has the stored marks of its own error.
			add(failed.marks()...)
		} else {
			add(markOf(e))
		}
	}
	return marks
}

// maxTree limits the errors of a tree that the package looks at.
const maxTree = 1000

// treeOf returns an error and all that it wraps, in the order in which errors.Is visits them.
func treeOf(err error) (tree []error) {
	for rest := []error{err}; len(rest) > 0 && len(tree) < maxTree; {
		err, rest = rest[0], rest[1:]
		if err == nil {
			continue
		}
		tree = append(tree, err)
		switch e := err.(type) {
		case interface{ Unwrap() error }:
			rest = slices.Concat([]error{e.Unwrap()}, rest)
		case interface{ Unwrap() []error }:
			rest = slices.Concat(e.Unwrap(), rest)
		}
	}
	return tree
}
