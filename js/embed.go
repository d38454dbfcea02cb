// Package js holds the JavaScript package @runlog/client, which the binary serves itself.
package js

import "embed"

// Package is what npm installs: the modules, their types, package.json, the README and the license.
//
//go:embed package.json README.md LICENSE *.js *.d.ts src
var Package embed.FS
