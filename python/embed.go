// Package python holds the Python package runlog, which the binary serves itself.
package python

import "embed"

// Package has the modules in src, the README and the license. The patterns name files, because a pattern for a folder would
// leave out the modules whose names begin with an underscore.
//
//go:embed README.md LICENSE src/runlog/py.typed src/runlog/*.py src/runlog/*/*.py src/runlog/*/*/*.py
var Package embed.FS
