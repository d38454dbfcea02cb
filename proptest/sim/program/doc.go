// Package program generates agents as data. The simulation in the parent folder interprets them in virtual time, and
// test/steps interprets their JSON with real hosts in three languages. The package needs only the standard
// library, so that the command in ./print compiles quickly.
//
// To add a feature, give it a name in features.go, and a field or an op in program.go. Then add it to the table of
// kinds in generate.go, or to the function that makes its instruction.
package program
