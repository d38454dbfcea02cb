package docs

import "embed"

// OpenAPI is the HTTP API as an OpenAPI 3 document in JSON. It is generated from openapi.yaml by
// `go test ./gateway/internal/apitest -run OpenAPI -update`, and a test holds the two, and the gateway, together.
//
//go:embed openapi.json
var OpenAPI []byte

// Pages are the pages of the documentation in Markdown, and the files that they link.
//
//go:embed README.md openapi.yaml web-page.png adr explanation howto internals reference tutorial
var Pages embed.FS
