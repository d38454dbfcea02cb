// Command versions prints the version of its own build for a release: as the binary, npm and pip write it.
package main

import (
	"fmt"

	"github.com/runlog/runlog/internal/version"
	"github.com/runlog/runlog/js"
	"github.com/runlog/runlog/python"
)

func main() {
	v := version.Of(js.Package, python.Package)
	fmt.Println(v, version.NPM(v), version.Python(v))
}
