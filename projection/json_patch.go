package projection

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// JSON Patch (RFC 6902) as the published client applies it: npm fast-json-patch 3.1.1, applyPatch(document, patch,
// validate = true), after an enforcement that drops operations of an unknown kind. That library differs from the RFC in
// some points, and this code does the same: an index can have leading zeros in add and test, a move or copy to an index
// after the end appends, and adding a member to a scalar document does nothing and succeeds. In one point this code is
// different: if a missing value is moved or copied to the root, the client's document becomes undefined, which is not
// JSON. Here the patch cannot be applied.

// patchOp is one parsed operation.
type patchOp struct {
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

// parsePatch parses a patch. It returns false if the client's enforcement rejects it.
func parsePatch(raw []byte) ([]patchOp, bool) {
	var ops []patchOp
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

func parseOp(raw []byte) (op patchOp, known, ok bool) {
	var path, from []byte
	it := scan.Members(raw)
	for {
		name, v, more := it.Next()
		if !more {
			break
		}
		switch string(scan.Text(name)) {
		case "op":
			op.op = ""
			if scan.IsString(v) {
				op.op = string(keyBytes(v))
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
		op.from, ok = pointer(from)
	default:
		return op, false, true
	}
	pathOK := false
	op.path, pathOK = pointer(path)
	return op, true, ok && pathOK
}

// pointer divides a JSON Pointer (RFC 6901) into tokens. The root has no tokens.
func pointer(raw []byte) ([]string, bool) {
	if !scan.IsString(raw) {
		return nil, false
	}
	s := string(keyBytes(raw))
	if s == "" {
		return nil, true
	}
	if s[0] != '/' {
		return nil, false
	}
	tokens := strings.Split(s[1:], "/")
	for i, t := range tokens {
		for j := 0; j < len(t); j++ {
			if t[j] == '~' && (j+1 == len(t) || (t[j+1] != '0' && t[j+1] != '1')) {
				return nil, false
			}
		}
		tokens[i] = strings.ReplaceAll(strings.ReplaceAll(t, "~1", "/"), "~0", "~")
	}
	return tokens, true
}

// apply applies the operations in order. If one fails, it undoes all of them and returns false.
func (d *document) apply(ops []patchOp) bool {
	size := d.size
	d.undo, d.cut = nil, nil
	for _, op := range ops {
		if !d.one(op) {
			for _, undo := range slices.Backward(d.undo) {
				undo()
			}
			d.size, d.undo = size, nil
			return false
		}
	}
	for _, o := range d.cut {
		o.compact()
	}
	d.undo, d.cut = nil, nil
	return true
}

func (d *document) one(op patchOp) bool {
	if banned(op.path) || banned(op.from) {
		return false
	}
	if len(op.path) == 0 {
		return d.atRoot(op)
	}
	switch op.op {
	case "add":
		if len(op.path) == 1 && d.root.obj == nil && !d.root.isArray && !scan.IsObject(d.root.raw) && !scan.IsArray(d.root.raw) {
			return !scan.IsNull(d.root.raw)
		}
		if d.find(op.path[:len(op.path)-1], true) == nil {
			return false
		}
		return d.add(op.path, leaf(op.value), false)
	case "replace":
		return d.find(op.path, true) != nil && d.replace(op.path, leaf(op.value))
	case "remove":
		return d.find(op.path, true) != nil && d.remove(op.path)
	case "test":
		n := d.find(op.path, false)
		return n != nil && equal(n, &node{raw: op.value})
	}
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

// banned reports whether the client rejects the path, because it is dangerous in JavaScript.
func banned(path []string) bool {
	for i, t := range path {
		if t == "__proto__" || (t == "prototype" && i > 0 && path[i-1] == "constructor") {
			return true
		}
	}
	return false
}

func (d *document) atRoot(op patchOp) bool {
	switch op.op {
	case "add", "replace":
		d.setRoot(leaf(op.value))
	case "remove":
		d.setRoot(leaf([]byte("null")))
	case "move", "copy":
		n := d.find(op.from, false)
		if n == nil {
			return false
		}
		d.setRoot(n.clone())
	case "test":
		return equal(d.root, &node{raw: op.value})
	}
	return true
}

func (d *document) setRoot(n *node) {
	old := d.root
	d.undo = append(d.undo, func() { d.root = old })
	d.root, d.size = n, n.sizeOf()
}

// find returns the value at path, or nil. If strict is set, an index must be a number without leading zeros and less
// than the length. Otherwise the token is read as the client reads it.
func (d *document) find(path []string, strict bool) *node {
	n := d.root
	for _, t := range path {
		n.open()
		switch {
		case n.obj != nil:
			n = n.obj.get(t)
		case n.isArray:
			i, ok := index(t, len(n.arr))
			if !ok || i < 0 || i >= len(n.arr) || (strict && strconv.Itoa(i) != t) {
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
	n.open()
	return n
}

// index reads a token as the client reads an array index: "-" is the length, and numbers overflow at 32 bits, as with
// JavaScript's ~~.
func index(t string, length int) (int, bool) {
	if t == "-" {
		return length, true
	}
	for i := range len(t) {
		if t[i] < '0' || t[i] > '9' {
			return 0, false
		}
	}
	v, err := strconv.ParseFloat(t, 64)
	if err != nil {
		return 0, true // empty or infinite
	}
	return int(int32(uint32(uint64(math.Mod(v, 1<<32))))), true
}

// add puts n at path. The parent must exist. With clamp, an index after the end appends.
func (d *document) add(path []string, n *node, clamp bool) bool {
	parent := d.find(path[:len(path)-1], false)
	if parent == nil {
		return false
	}
	t := path[len(path)-1]
	switch {
	case parent.obj != nil:
		return d.setMember(parent.obj, t, n, len(path))
	case parent.isArray:
		i, ok := index(t, len(parent.arr))
		if !ok || (i > len(parent.arr) && !clamp) {
			return false
		}
		if i < 0 {
			i = max(0, len(parent.arr)+i)
		}
		i = min(i, len(parent.arr))
		parent.arr = slices.Insert(parent.arr, i, n)
		d.undo = append(d.undo, func() { parent.arr = slices.Delete(parent.arr, i, i+1) })
		return d.grow(n.sizeOf()+1, n, len(path))
	}
	return false
}

func (d *document) setMember(o *objectNode, key string, n *node, depth int) bool {
	if i, ok := o.index[key]; ok {
		old := o.members[i].value
		o.members[i].value = n
		d.undo = append(d.undo, func() { o.members[i].value = old })
		return d.grow(n.sizeOf()-old.sizeOf(), n, depth)
	}
	name := quote(key)
	o.set(key, name, n)
	d.undo = append(d.undo, func() {
		delete(o.index, key)
		o.members = o.members[:len(o.members)-1]
	})
	return d.grow(n.sizeOf()+len(name)+2, n, depth)
}

func (d *document) replace(path []string, n *node) bool {
	parent := d.find(path[:len(path)-1], true)
	t := path[len(path)-1]
	if parent.obj != nil {
		return d.setMember(parent.obj, t, n, len(path))
	}
	i, _ := index(t, len(parent.arr))
	old := parent.arr[i]
	parent.arr[i] = n
	d.undo = append(d.undo, func() { parent.arr[i] = old })
	return d.grow(n.sizeOf()-old.sizeOf(), n, len(path))
}

// remove removes the value at path. The index rules are those of find with strict.
func (d *document) remove(path []string) bool {
	parent := d.find(path[:len(path)-1], true)
	t := path[len(path)-1]
	if parent.isArray {
		i, _ := index(t, len(parent.arr))
		old := parent.arr[i]
		parent.arr = slices.Delete(parent.arr, i, i+1)
		d.undo = append(d.undo, func() { parent.arr = slices.Insert(parent.arr, i, old) })
		d.size -= old.sizeOf() + 1
		return true
	}
	o := parent.obj
	i := o.index[t]
	o.members[i].dead = true
	delete(o.index, t)
	d.cut = append(d.cut, o)
	d.undo = append(d.undo, func() { o.members[i].dead, o.index[t] = false, i })
	d.size -= o.members[i].value.sizeOf() + len(o.members[i].name) + 2
	return true
}

// grow updates the document's size for n at a depth. It returns false if the document becomes too large or too deep.
func (d *document) grow(by int, n *node, depth int) bool {
	d.size += by
	return d.size <= maxDocumentBytes && depth+n.depth() <= maxDocumentDepth
}
