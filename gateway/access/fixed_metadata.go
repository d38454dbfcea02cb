package access

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// member is a member of a JSON object, with its bytes as they were sent.
type member struct{ name, value []byte }

func membersOf(object []byte) (list []member) {
	members := scan.Members(bytes.TrimSpace(object))
	for name, value, ok := members.Next(); ok; name, value, ok = members.Next() {
		list = append(list, member{name, value})
	}
	return list
}

func (m member) is(other member) bool { return bytes.Equal(scan.Text(m.name), scan.Text(other.name)) }

func objectOf(list []member) []byte {
	object := []byte{'{'}
	for i, m := range list {
		if i > 0 {
			object = append(object, ',')
		}
		object = append(append(append(append(object, '"'), m.name...), '"', ':'), m.value...)
	}
	return append(object, '}')
}

// joinMetadata adds the fixed members to metadata. It refuses another value for one of them. It also refuses the same name in
// another case, because some parsers would read that member.
func joinMetadata(metadata, fixed []byte) ([]byte, error) {
	added := membersOf(fixed)
	if len(added) == 0 {
		return metadata, nil
	}
	var kept []member
	for _, m := range membersOf(metadata) {
		at := slices.IndexFunc(added, m.is)
		if at >= 0 && sameJSON(m.value, added[at].value) {
			continue
		}
		at = slices.IndexFunc(added, func(f member) bool { return bytes.EqualFold(scan.Text(m.name), scan.Text(f.name)) })
		if at >= 0 {
			return nil, differs("metadata." + string(scan.Text(added[at].name)))
		}
		kept = append(kept, m)
	}
	return objectOf(append(kept, added...)), nil
}

// keepMetadata gives the fixed members of metadata the values that an earlier run has for them.
func keepMetadata(metadata, fixed, earlier []byte) []byte {
	names := membersOf(fixed)
	if len(names) == 0 {
		return metadata
	}
	list := membersOf(metadata)
	for _, kept := range membersOf(earlier) {
		if at := slices.IndexFunc(list, kept.is); at >= 0 && slices.ContainsFunc(names, kept.is) {
			list[at] = kept
		}
	}
	return objectOf(list)
}

func sameJSON(a, b []byte) bool {
	decode := func(raw []byte) (v any, ok bool) {
		d := json.NewDecoder(bytes.NewReader(raw))
		d.UseNumber()
		ok = d.Decode(&v) == nil
		return v, ok
	}
	x, okX := decode(a)
	y, okY := decode(b)
	return okX && okY && reflect.DeepEqual(x, y)
}
