package request

import "github.com/gin-gonic/gin"

// Handler responds to a request, or returns an error, which the router sends as a problem. If the response has begun, the
// handler returns nil.
type Handler func(c *gin.Context) error

// Need checks that the caller may send a request, on a node with access control. Package access has these checks.
type Need func(c *gin.Context) error

// Router registers the handler of a method and a path, with what the route needs. The path is in Gin's form.
type Router func(method, path string, needs Need, h Handler)
