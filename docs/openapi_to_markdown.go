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

// Routes returns [OpenAPI] as Markdown: the routes, grouped by their tags, their shared parameters, and a section for
// each schema.
var Routes = sync.OnceValue(func() string {
	var api document
	if err := json.Unmarshal(OpenAPI, &api); err != nil {
		panic(err) // the document is part of the binary, and a test reads it
	}
	routes := api.routes()
	// Many routes have the same parameters. shared finds these rows, so that the page prints each of them once, at its end.
	var shared SharedRows
	for _, r := range routes {
		shared.Add("`"+r.title+"`", r.parameters)
	}
	var b strings.Builder
	for _, tag := range api.Tags {
		fmt.Fprintf(&b, "## Routes: %s\n\n%s\n\n", tag.Name, Text(tag.Description))
		for _, r := range routes {
			if slices.Contains(r.Tags, tag.Name) {
				b.WriteString(api.describe(r, &shared))
			}
		}
	}
	b.WriteString(sharedParameters(&shared))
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

// route is an operation with its method and path, and with the rows of its parameters.
type route struct {
	*operation
	title      string
	parameters [][]string
}

// routes returns all operations, by their paths.
func (d *document) routes() (all []route) {
	methods := []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}
	for _, pattern := range slices.Sorted(maps.Keys(d.Paths)) {
		item := d.Paths[pattern]
		for i, op := range []*operation{item.Get, item.Head, item.Post, item.Put, item.Patch, item.Delete} {
			if op != nil {
				rows := d.rowsOf(slices.Concat(item.Parameters, op.Parameters))
				all = append(all, route{op, methods[i] + " " + pattern, rows})
			}
		}
	}
	return all
}

// rowsOf returns a row for each parameter that is not part of the path.
func (d *document) rowsOf(parameters []parameter) (rows [][]string) {
	for _, p := range parameters {
		if p.Ref != "" {
			p = d.Components.Parameters[path.Base(p.Ref)]
		}
		if p.In != "path" {
			rows = append(rows, []string{name(p.Name, p.Required), p.In, p.Schema.kind(), Text(p.Description)})
		}
	}
	return rows
}

// sharedParameters returns the section with the parameters of several routes.
func sharedParameters(shared *SharedRows) string {
	return "## Shared parameters\n\nA route names those that it takes. " +
		"If a name has several rows, the first one holds unless a later one lists the route.\n\n" +
		Table([]string{"parameter", "in", "type", "meaning", "in all routes but"}, shared.Common()) +
		Table([]string{"parameter", "in", "type", "meaning", "only in"}, shared.Shared())
}

// describe returns the section of a route.
func (d *document) describe(op route, shared *SharedRows) string {
	// own are the rows that only this route has. names are its shared parameters, without those that most routes have.
	own, names := shared.Split(op.parameters)
	var text strings.Builder
	fmt.Fprintf(&text, "### %s\n\n%s\n\n", Text(op.title), Text(op.Summary+" "+op.Description))
	text.WriteString(Table([]string{"parameter", "in", "type", "meaning"}, own))
	if len(names) > 0 {
		text.WriteString("[Shared parameters](#shared-parameters): " + strings.Join(names, ", ") + ".\n\n")
	}
	if len(op.RequestBody.Content) > 0 {
		text.WriteString("**Body.** " + op.RequestBody.text())
	}
	for _, status := range slices.Sorted(maps.Keys(op.Responses)) {
		r := op.Responses[status]
		if r.Ref != "" {
			r = d.Components.Responses[path.Base(r.Ref)]
		}
		if status != "default" { // a problem, on every route
			text.WriteString("**" + status + ".** " + r.text())
		}
	}
	return text.String()
}

// text returns the description of a body or a response as Markdown, and then a table of fields for each content type. [Text]
// escapes plain text for Markdown.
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

// name returns the table cell with the name of a parameter or a field.
func name(text string, required bool) string {
	if required {
		return "`" + text + "` (required)"
	}
	return "`" + text + "`"
}
