// Command go is the Go host of the suite for steps. Its arguments are the addresses of the nodes. ../../processes.js
// describes its messages, and ../../program.js its instructions.
package main
