// Command agent is the scripted agent as a separate program. The tests in test/host use it.
package main

import "github.com/runlog/runlog/internal/test/scriptedagent"

func main() { scriptedagent.Main() }
