package projection

import "github.com/runlog/runlog/event/scan"

// metadata is what events have attached to a message or a tool call. It is an object that is merged key by key. The
// last value of a key replaces the earlier ones, and nested objects are not merged (npm @ag-ui/core 1.0.0,
// metadata.ts).
type metadata struct {
	set     bool // an empty object differs from an absent one
	members []member
	index   map[string]int // by key; only if there are at least manyMembers
}

// manyMembers is the number of members from which an index is faster than a search.
const manyMembers = 16

// member is one member of an object: its name as a JSON string, and its JSON value.
type member struct {
	name  string
	key   string
	value string
}

// merge merges a JSON object into the metadata and ignores other values. It returns the number of bytes added.
func (m *metadata) merge(raw []byte) int {
	if !scan.IsObject(raw) {
		return 0
	}
	m.set = true
	added := 0
	it := scan.Members(raw)
	for {
		name, value, ok := it.Next()
		if !ok {
			return added
		}
		key := scan.Text(name)
		if i := m.find(key); i >= 0 {
			if m.members[i].value != string(value) {
				added += len(value) - len(m.members[i].value)
				m.members[i].value = string(value)
			}
			continue
		}
		m.add(member{name: quoted(name), key: string(key), value: string(value)})
		added += len(name) + len(value) + 4
	}
}

func quoted(body []byte) string { return `"` + string(body) + `"` }

func (m *metadata) add(mb member) {
	m.members = append(m.members, mb)
	switch {
	case m.index != nil:
		m.index[mb.key] = len(m.members) - 1
	case len(m.members) >= manyMembers:
		m.index = make(map[string]int, 2*manyMembers)
		for i, mb := range m.members {
			m.index[mb.key] = i
		}
	}
}

func (m *metadata) find(key []byte) int {
	if m.index != nil {
		if i, ok := m.index[string(key)]; ok {
			return i
		}
		return -1
	}
	for i := range m.members {
		if m.members[i].key == string(key) {
			return i
		}
	}
	return -1
}

// get returns the value of a member, or nil.
func (m *metadata) get(key string) []byte {
	if i := m.find([]byte(key)); i >= 0 {
		return []byte(m.members[i].value)
	}
	return nil
}

// isTrue reports whether a member has the value true.
func (m *metadata) isTrue(key string) bool {
	i := m.find([]byte(key))
	return i >= 0 && m.members[i].value == "true"
}

func (m *metadata) appendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	for i, mb := range m.members {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, mb.name...)
		dst = append(dst, ':')
		dst = append(dst, mb.value...)
	}
	return append(dst, '}')
}
