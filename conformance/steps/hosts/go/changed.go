package main

import "github.com/runlog/runlog/client/steps"

// The host with the old package is built without this file.
func init() { changed = steps.Changed }
