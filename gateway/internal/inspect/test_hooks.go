// Package inspect lets the tests in package apitest reach the resources of a gateway. They need them to visit all routes,
// and to lower limits that the configuration does not have.
package inspect

import (
	"net/http"

	"github.com/runlog/runlog/gateway/request"
)

// Resource is a part of the API with its own routes and handlers.
type Resource interface {
	// Routes registers the routes of the resource.
	Routes(request.Router)
}

// Resources returns the resources of a gateway. Package gateway sets it, so that it needs no public method.
var Resources func(gateway http.Handler) []Resource
