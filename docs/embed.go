// Package docs holds the documentation that the binary serves itself.
package docs

import "embed"

// OpenAPI is the HTTP API as an OpenAPI 3 document in JSON. It is generated from openapi.yaml by
// `go test ./gateway -run OpenAPI -update`, and a test holds the two, and the gateway, together.
//
//go:embed openapi.json
var OpenAPI []byte

// Pages are the pages of the documentation in Markdown.
//
//go:embed README.md adr explanation howto reference tutorial
var Pages embed.FS

// Moved maps the name of each removed page to the page that has its content now, so that old links keep working.
var Moved = map[string]string{
	"explanation/restarts.md": "explanation/when-a-host-dies.md",
	"howto/measure.md":        "reference/performance.md",
	"howto/python.md":         "howto/append-from-a-host.md",
	"howto/wire-a-host.md":    "howto/append-from-a-host.md",
}
