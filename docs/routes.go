package docs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
)

// Routes returns [OpenAPI] as Markdown: the routes, grouped by their tags, and a section for each schema.
var Routes = sync.OnceValue(func() string {
	var api document
	if err := json.Unmarshal(OpenAPI, &api); err != nil {
		panic(err) // the document is part of the binary, and a test reads it
	}
	var b strings.Builder
	for _, tag := range api.Tags {
		fmt.Fprintf(&b, "## Routes: %s\n\n%s\n\n%s", tag.Name, Text(tag.Description), api.routesOf(tag.Name))
	}
	b.WriteString("## Schemas\n\n")
	for _, name := range slices.Sorted(maps.Keys(api.Components.Schemas)) {
		s := api.Components.Schemas[name]
		fmt.Fprintf(&b, "### Schema %s\n\n%s\n\n%s", name, s.line(), s.table())
	}
	return b.String()
})

// document has the parts of an OpenAPI document that [Routes] shows.
type document struct {
	Tags  []struct{ Name, Description string }
	Paths map[string]struct {
		Get, Head, Post, Put, Patch, Delete *operation
		Parameters                          []parameter
	}
	Components struct {
		Parameters map[string]parameter
		Responses  map[string]message
		Schemas    map[string]*schema
	}
}

type operation struct {
	Tags                 []string
	Summary, Description string
	Parameters           []parameter
	RequestBody          message
	Responses            map[string]message
}

type parameter struct {
	Ref                   string `json:"$ref"`
	Name, In, Description string
	Required              bool
	Schema                schema
}

// message is the body of a request, or a response.
type message struct {
	Ref         string `json:"$ref"`
	Description string
	Content     map[string]struct{ Schema schema }
}

type schema struct {
	Ref               string `json:"$ref"`
	Type, Description string
	Properties        map[string]*schema
	Required          []string
	Items             *schema
	AllOf, OneOf      []*schema
	Enum              []json.RawMessage
	Default           json.RawMessage
	Minimum, Maximum  json.Number
}

// routesOf returns a section for each operation with a tag.
func (d *document) routesOf(tag string) string {
	var b strings.Builder
	for _, route := range slices.Sorted(maps.Keys(d.Paths)) {
		item := d.Paths[route]
		for i, op := range []*operation{item.Get, item.Head, item.Post, item.Put, item.Patch, item.Delete} {
			if op != nil && slices.Contains(op.Tags, tag) {
				fmt.Fprintf(&b, "### %s %s\n\n", []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}[i], Text(route))
				b.WriteString(d.describe(op, item.Parameters))
			}
		}
	}
	return b.String()
}

// describe returns the text of an operation. shared are the parameters of its path.
func (d *document) describe(op *operation, shared []parameter) string {
	var rows [][]string
	for _, p := range slices.Concat(shared, op.Parameters) {
		if p.Ref != "" {
			p = d.Components.Parameters[path.Base(p.Ref)]
		}
		if p.In != "path" {
			rows = append(rows, []string{name(p.Name, p.Required), p.In, p.Schema.kind(), Text(p.Description)})
		}
	}
	text := Text(op.Summary+" "+op.Description) + "\n\n" + Table([]string{"parameter", "in", "type", "meaning"}, rows)
	if len(op.RequestBody.Content) > 0 {
		text += "**Body.** " + op.RequestBody.text()
	}
	for _, status := range slices.Sorted(maps.Keys(op.Responses)) {
		r := op.Responses[status]
		if r.Ref != "" {
			r = d.Components.Responses[path.Base(r.Ref)]
		}
		if status != "default" { // a problem, on every route
			text += "**" + status + ".** " + r.text()
		}
	}
	return text
}

func (m message) text() string {
	line, tables := Text(m.Description), ""
	for _, contentType := range slices.Sorted(maps.Keys(m.Content)) {
		s := m.Content[contentType].Schema
		line += " `" + contentType + "`: " + s.line()
		tables += s.table()
	}
	return line + "\n\n" + tables
}

// line returns the type and the description.
func (s *schema) line() string { return s.kind() + ". " + Text(s.Description) }

// kind returns the type, with its range and its default.
func (s *schema) kind() string {
	kinds := func(all []*schema, word string) string {
		var each []string
		for _, one := range all {
			each = append(each, one.kind())
		}
		return strings.Join(each, word)
	}
	text := cmp.Or(kinds(s.AllOf, " and "), kinds(s.OneOf, " or "), s.Type, "any")
	switch {
	case s.Ref != "":
		return fmt.Sprintf("[%s](#schema-%s)", path.Base(s.Ref), strings.ToLower(path.Base(s.Ref)))
	case s.Items != nil:
		text = "array of " + s.Items.kind()
	case len(s.Enum) > 0:
		var values []string
		for _, v := range s.Enum {
			values = append(values, "`"+strings.Trim(string(v), `"`)+"`")
		}
		text = strings.Join(values, ", ")
	case s.Minimum != "" && s.Maximum != "":
		text = fmt.Sprintf("%s to %s", s.Minimum, s.Maximum)
	}
	if s.Default != nil {
		text += ", default `" + string(s.Default) + "`"
	}
	return text
}

func (s *schema) table() string { return Table([]string{"field", "type", "meaning"}, s.members("")) }

// members returns a row for each member, and for the members of the objects in it that have no schema of their own.
func (s *schema) members(prefix string) (rows [][]string) {
	if s.Items != nil {
		return s.Items.members(strings.TrimSuffix(prefix, ".") + "[].")
	}
	for _, part := range s.AllOf {
		rows = append(rows, part.members(prefix)...)
	}
	for _, key := range slices.Sorted(maps.Keys(s.Properties)) {
		member := s.Properties[key]
		rows = append(rows, []string{name(prefix+key, slices.Contains(s.Required, key)), member.kind(), Text(member.Description)})
		rows = append(rows, member.members(prefix+key+".")...)
	}
	return rows
}

func name(text string, required bool) string {
	if required {
		return "`" + text + "` (required)"
	}
	return "`" + text + "`"
}
