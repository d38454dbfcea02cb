// Command packages writes the packages for JavaScript and Python into a folder, for a release. They have the same bytes as
// those that a node serves.
package main

import (
	"fmt"
	"os"

	"github.com/runlog/runlog/gateway/web"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: packages FOLDER")
		os.Exit(2)
	}
	if err := web.WritePackages(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "packages:", err)
		os.Exit(1)
	}
}
