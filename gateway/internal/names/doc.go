// Package names has the query parameters and the top-level fields of each route, and finds the other names in a request.
//
// Old programs may send unknown names, so a node carries such a request out, and lists the names in the header
// Runlog-Ignored. With "Prefer: handling=strict", it rejects the request before any effect.
package names
