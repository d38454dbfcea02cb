package reference

import "github.com/runlog/runlog/docs"

const routesHead = `# Routes

This page shows [openapi.yaml](../openapi.yaml). [HTTP API](api.md) has the rules that all routes share.

`

// Routes returns the page with the routes and their schemas.
func Routes() string { return routesHead + docs.Routes() }
