// Package manual turns the documentation in the binary into web pages, a search and an index for coding agents.
//
// The pages request nothing from other hosts. Only the colours of code need a script, gateway/ui/manual/syntax-highlighting.js. All links
// are relative, because a proxy can serve the node below a path.
package manual
