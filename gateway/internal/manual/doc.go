// Package manual turns the documentation in the binary into web pages, a search and an index for coding agents.
//
// The pages have no scripts. All their links are relative, because a proxy can serve the node below a path.
package manual
