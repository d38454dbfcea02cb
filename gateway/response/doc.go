// Package response writes the responses of the HTTP API: JSON, or a problem for an error. One table (problem.go)
// has the problem of each error. Handlers never choose the status of an error themselves.
package response
