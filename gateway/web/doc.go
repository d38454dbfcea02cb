// Package web serves the files that are part of the binary: the web UI that shows runs (web_ui.go), the manual
// (manual.go), the packages for programs in other languages (npm_package.go), and the description of the API (api.go).
//
// It knows nothing about the node. The web UI reads and writes through the API, like any client.
package web
