// Package ui holds the web page that shows runs. The binary serves it itself, at /ui.
//
// The page is plain HTML, CSS and JavaScript modules: there is no build step. test/page checks the modules and
// runs them in a browser.
package ui

import "embed"

// Files has everything that the page consists of. index.html is the same for every path below /ui.
//
//go:embed index.html icon.svg *.js style text api bulk run search stats interrupts manual libraries
var Files embed.FS
