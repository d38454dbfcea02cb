package jsonpatch

import (
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Document is a JSON value that can be patched: AG-UI's shared state, or the content of an activity message. Values are kept as
// the bytes that were sent, and parsed only along the paths of patches. So numbers keep their digits, and a large state that is
// never patched costs only a copy.
type Document struct {
	root   *jsonNode
	Size   int           // of the serialised value, in bytes, approximately
	undo   []func()      // of the patch being applied
	shrunk []*objectNode // objects from which the current patch removed fields
}

// jsonNode is one value: a parsed object or array, or a leaf. A leaf is any value that is still raw JSON, also a whole object.
type jsonNode struct {
	raw     []byte // of a leaf; never changed, can be shared
	obj     *objectNode
	arr     []*jsonNode
	isArray bool
}

// objectNode is an object with its fields in order. A removed field keeps its position and is only marked. So
// removing is cheap and can be undone. See [objectNode.compact].
type objectNode struct {
	fields []objectField
	index  map[string]int // the positions of the fields that are not removed, by key
}

type objectField struct {
	name    string // JSON string
	key     string // the decoded name
	value   *jsonNode
	removed bool
}

// NewDocument returns a document with a copy of raw, which must be a JSON value.
func NewDocument(raw []byte) *Document {
	return &Document{root: newLeaf(raw), Size: len(raw)}
}

func newLeaf(raw []byte) *jsonNode { return &jsonNode{raw: append([]byte(nil), raw...)} }

// Clone returns a copy that patches of d do not change.
func (d *Document) Clone() *Document {
	return &Document{root: d.root.clone(), Size: d.Size}
}

// AppendJSON appends the value.
func (d *Document) AppendJSON(dst []byte) []byte { return d.root.appendJSON(dst) }

// isScalar reports whether the value is neither an object nor an array.
func (n *jsonNode) isScalar() bool {
	return n.obj == nil && !n.isArray && !scan.IsObject(n.raw) && !scan.IsArray(n.raw)
}

// parse parses a leaf if it is an object or an array.
func (n *jsonNode) parse() {
	switch {
	case scan.IsObject(n.raw):
		o := &objectNode{index: make(map[string]int)}
		it := scan.Fields(n.raw)
		for {
			name, value, ok := it.Next()
			if !ok {
				break
			}
			o.set(string(scan.Text(name)), jsonbytes.WithQuotes(name), &jsonNode{raw: value})
		}
		n.raw, n.obj = nil, o
	case scan.IsArray(n.raw):
		it := scan.Elements(n.raw)
		for {
			value, ok := it.Next()
			if !ok {
				break
			}
			n.arr = append(n.arr, &jsonNode{raw: value})
		}
		n.raw, n.isArray = nil, true
	}
}

// set sets a field's value. A new field is added at the end. It returns the old value.
func (o *objectNode) set(key, name string, value *jsonNode) (old *jsonNode) {
	if i, ok := o.index[key]; ok {
		old, o.fields[i].value = o.fields[i].value, value
		return old
	}
	o.index[key] = len(o.fields)
	o.fields = append(o.fields, objectField{name: name, key: key, value: value})
	return nil
}

func (o *objectNode) get(key string) *jsonNode {
	if i, ok := o.index[key]; ok {
		return o.fields[i].value
	}
	return nil
}

// compact deletes the removed fields when they outnumber the others by at least 8, so that small objects are not rewritten.
func (o *objectNode) compact() {
	if len(o.fields) < 2*len(o.index)+8 {
		return
	}
	live := o.fields[:0]
	for _, m := range o.fields {
		if !m.removed {
			o.index[m.key] = len(live)
			live = append(live, m)
		}
	}
	clear(o.fields[len(live):])
	o.fields = live
}

func (n *jsonNode) clone() *jsonNode {
	c := &jsonNode{raw: n.raw, isArray: n.isArray}
	if n.obj != nil {
		c.obj = &objectNode{index: make(map[string]int, len(n.obj.index))}
		for _, m := range n.obj.fields {
			if !m.removed {
				c.obj.set(m.key, m.name, m.value.clone())
			}
		}
	}
	for _, e := range n.arr {
		c.arr = append(c.arr, e.clone())
	}
	return c
}

func (n *jsonNode) appendJSON(dst []byte) []byte {
	switch {
	case n.obj != nil:
		dst = append(dst, '{')
		for _, m := range n.obj.fields {
			if m.removed {
				continue
			}
			if dst[len(dst)-1] != '{' {
				dst = append(dst, ',')
			}
			dst = append(append(dst, m.name...), ':')
			dst = m.value.appendJSON(dst)
		}
		return append(dst, '}')
	case n.isArray:
		dst = append(dst, '[')
		for i, e := range n.arr {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = e.appendJSON(dst)
		}
		return append(dst, ']')
	}
	return append(dst, n.raw...)
}

// sizeOf returns the approximate size of the serialised value.
func (n *jsonNode) sizeOf() int {
	size := len(n.raw)
	if n.obj != nil {
		size += 2
		for _, m := range n.obj.fields {
			if !m.removed {
				size += len(m.name) + 2 + m.value.sizeOf()
			}
		}
	}
	if n.isArray {
		size += 2
		for _, e := range n.arr {
			size += 1 + e.sizeOf()
		}
	}
	return size
}

// depth returns how deep the value is nested.
func (n *jsonNode) depth() int {
	deepest := scan.Depth(n.raw)
	if n.obj != nil {
		for _, m := range n.obj.fields {
			if !m.removed {
				deepest = max(deepest, 1+m.value.depth())
			}
		}
	}
	for _, e := range n.arr {
		deepest = max(deepest, 1+e.depth())
	}
	return deepest
}
