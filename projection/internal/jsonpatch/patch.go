package jsonpatch

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// This file applies a JSON Patch (RFC 6902) as the published client of AG-UI does (npm @ag-ui/client), so that runlog and a
// frontend compute the same document. "The client" always means that library. It drops operations of an unknown kind, and then
// calls applyPatch(document, patch, validate = true) of npm fast-json-patch 3.1.1. That library differs from the RFC in some
// points, and this code does the same:
//
//   - An index can have leading zeros in add and test. Version 3.2 rejects them, but stored runs must keep their state.
//   - A move or copy to an index after the end appends.
//   - Adding a field to a scalar document does nothing and succeeds.
//
// In two cases, the client applies a patch that this code rejects, as the RFC does:
//
//   - A missing value is moved or copied to the root. The client's document becomes undefined, which is not JSON.
//   - An operation needs a value inside the document 0, false or "". The client checks no path in such a document.

// Op is one parsed operation.
type Op struct {
	op         string
	path, from []string // reference tokens, unescaped
	value      []byte
}

// Limits for a document, so that copying a document into itself cannot fill the memory, and nesting cannot fill the
// stack.
const (
	maxDocumentBytes = 4 << 20
	maxDocumentDepth = 1024
)

// Parse parses a patch. It returns false if the client would reject it as malformed.
func Parse(raw []byte) ([]Op, bool) {
	var ops []Op
	it := scan.Elements(raw)
	for {
		v, ok := it.Next()
		if !ok {
			return ops, !it.Broken
		}
		if !scan.IsObject(v) {
			return nil, false
		}
		op, known, ok := parseOp(v)
		if !ok {
			return nil, false
		}
		if known {
			ops = append(ops, op)
		}
	}
}

// parseOp parses one operation. known is false for an unknown kind of operation, and ok is false for a malformed one.
func parseOp(raw []byte) (op Op, known, ok bool) {
	var path, from []byte
	it := scan.Fields(raw)
	for {
		name, v, more := it.Next()
		if !more {
			break
		}
		switch string(scan.Text(name)) {
		case "op":
			op.op = ""
			if scan.IsString(v) {
				op.op = string(jsonbytes.KeyBytes(v))
			}
		case "path":
			path = v
		case "from":
			from = v
		case "value":
			op.value = v
		}
	}
	switch op.op {
	case "add", "replace", "test":
		ok = op.value != nil
	case "remove":
		ok = true
	case "move", "copy":
		op.from, ok = parsePointer(from)
	default:
		return op, false, true
	}
	pathOK := false
	op.path, pathOK = parsePointer(path)
	return op, true, ok && pathOK
}

// parsePointer divides a JSON Pointer (RFC 6901) into tokens. The root has no tokens.
func parsePointer(raw []byte) ([]string, bool) {
	if !scan.IsString(raw) {
		return nil, false
	}
	s := string(jsonbytes.KeyBytes(raw))
	if s == "" {
		return nil, true
	}
	if s[0] != '/' {
		return nil, false
	}
	tokens := strings.Split(s[1:], "/")
	for i, token := range tokens {
		for j := 0; j < len(token); j++ {
			if token[j] == '~' && (j+1 == len(token) || (token[j+1] != '0' && token[j+1] != '1')) {
				return nil, false
			}
		}
		tokens[i] = strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~")
	}
	return tokens, true
}

// Apply applies the operations in order. If one fails, it undoes all of them and returns false.
func (d *Document) Apply(ops []Op) bool {
	size := d.Size
	d.undo, d.shrunk = nil, nil
	for _, op := range ops {
		if !d.applyOp(op) {
			for _, undo := range slices.Backward(d.undo) {
				undo()
			}
			d.Size, d.undo = size, nil
			return false
		}
	}
	// remove has only marked the removed fields, so that it could be undone. Now drop them from their objects (d.shrunk).
	for _, o := range d.shrunk {
		o.compact()
	}
	d.undo, d.shrunk = nil, nil
	return true
}

// applyOp applies one operation, and records how to undo it. It returns false if the operation fails. The last argument of
// [Document.find] says whether indexes are read strictly, and that of [Document.add] whether an index may be after the end.
func (d *Document) applyOp(op Op) bool {
	if isForbiddenPath(op.path) || isForbiddenPath(op.from) {
		return false
	}
	if len(op.path) == 0 {
		return d.applyAtRoot(op)
	}
	switch op.op {
	case "add":
		// The client's library ignores a field that is added to a scalar document. Only null makes it fail.
		if len(op.path) == 1 && d.root.isScalar() {
			return !scan.IsNull(d.root.raw)
		}
		if d.find(op.path[:len(op.path)-1], true) == nil {
			return false
		}
		return d.add(op.path, newLeaf(op.value), false)
	case "replace":
		return d.find(op.path, true) != nil && d.replace(op.path, newLeaf(op.value))
	case "remove":
		return d.find(op.path, true) != nil && d.remove(op.path)
	case "test":
		n := d.find(op.path, false)
		return n != nil && equalNodes(n, &jsonNode{raw: op.value})
	}
	return d.moveOrCopy(op)
}

// moveOrCopy applies a move or a copy whose target is not the root.
func (d *Document) moveOrCopy(op Op) bool {
	src := d.find(op.from, true)
	if src == nil || d.find(op.path[:len(op.path)-1], false) == nil {
		return false
	}
	if op.op == "copy" {
		return d.add(op.path, src.clone(), true)
	}
	// Moving the root into itself would create a cycle.
	return len(op.from) > 0 && d.remove(op.from) && d.add(op.path, src, true)
}

// isForbiddenPath reports whether the client rejects the path, because it is dangerous in JavaScript.
func isForbiddenPath(path []string) bool {
	for i, token := range path {
		if token == "__proto__" || (token == "prototype" && i > 0 && path[i-1] == "constructor") {
			return true
		}
	}
	return false
}

// applyAtRoot is applyOp for an operation on the whole document.
func (d *Document) applyAtRoot(op Op) bool {
	switch op.op {
	case "add", "replace":
		d.setRoot(newLeaf(op.value))
	case "remove":
		d.setRoot(newLeaf([]byte("null")))
	case "move", "copy":
		n := d.find(op.from, false)
		if n == nil {
			return false
		}
		d.setRoot(n.clone())
	case "test":
		return equalNodes(d.root, &jsonNode{raw: op.value})
	}
	return true
}

func (d *Document) setRoot(n *jsonNode) {
	old := d.root
	d.undo = append(d.undo, func() { d.root = old })
	d.root, d.Size = n, n.sizeOf()
}

// find returns the value at path, or nil. If strict is set, an index must be a number without leading zeros and less
// than the length. Otherwise the token is read as the client reads it.
func (d *Document) find(path []string, strict bool) *jsonNode {
	n := d.root
	for _, token := range path {
		n.parse() // a node stays raw JSON until this call, which sets n.obj or n.isArray
		switch {
		case n.obj != nil:
			n = n.obj.get(token)
		case n.isArray:
			i, ok := arrayIndex(token, len(n.arr))
			if !ok || i < 0 || i >= len(n.arr) || (strict && strconv.Itoa(i) != token) {
				return nil
			}
			n = n.arr[i]
		default:
			return nil
		}
		if n == nil {
			return nil
		}
	}
	n.parse()
	return n
}

// arrayIndex reads a token as the client reads an array index: "-" is the length, and numbers overflow at 32 bits, as with
// JavaScript's ~~.
func arrayIndex(token string, length int) (int, bool) {
	if token == "-" {
		return length, true
	}
	for i := range len(token) {
		if token[i] < '0' || token[i] > '9' {
			return 0, false
		}
	}
	v, err := strconv.ParseFloat(token, 64)
	if err != nil {
		return 0, true // empty or infinite
	}
	return int(int32(uint32(uint64(math.Mod(v, 1<<32))))), true
}

// add puts n at path. The parent must exist. With clamp, an index after the end appends.
func (d *Document) add(path []string, n *jsonNode, clamp bool) bool {
	parent := d.find(path[:len(path)-1], false)
	if parent == nil {
		return false
	}
	token := path[len(path)-1]
	switch {
	case parent.obj != nil:
		return d.setField(parent.obj, token, n, len(path))
	case parent.isArray:
		i, ok := arrayIndex(token, len(parent.arr))
		if !ok || (i > len(parent.arr) && !clamp) {
			return false
		}
		// An index that has overflowed can be negative. It then counts from the end, as in JavaScript's splice.
		if i < 0 {
			i = max(0, len(parent.arr)+i)
		}
		i = min(i, len(parent.arr))
		parent.arr = slices.Insert(parent.arr, i, n)
		d.undo = append(d.undo, func() { parent.arr = slices.Delete(parent.arr, i, i+1) })
		return d.grow(n.sizeOf()+1, n, len(path)) // 1 for the comma
	}
	return false
}

func (d *Document) setField(o *objectNode, key string, n *jsonNode, depth int) bool {
	if i, ok := o.index[key]; ok {
		old := o.fields[i].value
		o.fields[i].value = n
		d.undo = append(d.undo, func() { o.fields[i].value = old })
		return d.grow(n.sizeOf()-old.sizeOf(), n, depth)
	}
	name := jsonbytes.Quote(key)
	o.set(key, name, n)
	d.undo = append(d.undo, func() {
		delete(o.index, key)
		o.fields = o.fields[:len(o.fields)-1]
	})
	return d.grow(n.sizeOf()+len(name)+2, n, depth) // 2 for the colon and the comma
}

func (d *Document) replace(path []string, n *jsonNode) bool {
	parent := d.find(path[:len(path)-1], true)
	token := path[len(path)-1]
	if parent.obj != nil {
		return d.setField(parent.obj, token, n, len(path))
	}
	i, _ := arrayIndex(token, len(parent.arr))
	old := parent.arr[i]
	parent.arr[i] = n
	d.undo = append(d.undo, func() { parent.arr[i] = old })
	return d.grow(n.sizeOf()-old.sizeOf(), n, len(path))
}

// remove removes the value at path. The index rules are those of find with strict.
func (d *Document) remove(path []string) bool {
	parent := d.find(path[:len(path)-1], true)
	token := path[len(path)-1]
	if parent.isArray {
		i, _ := arrayIndex(token, len(parent.arr))
		old := parent.arr[i]
		parent.arr = slices.Delete(parent.arr, i, i+1)
		d.undo = append(d.undo, func() { parent.arr = slices.Insert(parent.arr, i, old) })
		d.Size -= old.sizeOf() + 1
		return true
	}
	o := parent.obj
	i := o.index[token]
	o.fields[i].removed = true
	delete(o.index, token)
	d.shrunk = append(d.shrunk, o)
	d.undo = append(d.undo, func() { o.fields[i].removed, o.index[token] = false, i })
	d.Size -= o.fields[i].value.sizeOf() + len(o.fields[i].name) + 2
	return true
}

// grow updates the document's size for n at a depth. It returns false if the document becomes too large or too deep.
func (d *Document) grow(by int, n *jsonNode, depth int) bool {
	d.Size += by
	return d.Size <= maxDocumentBytes && depth+n.depth() <= maxDocumentDepth
}
