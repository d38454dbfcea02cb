// Command runlog is the only binary of the project. It runs one node (serve) or a whole cluster on one machine
// (dev, quickstart), it is a client for both, and it has the benchmarks.
//
// Most commands have their own file. The fields of a command's struct are its flags, and its Run method does
// the work. Every flag can also come from an environment variable (RUNLOG_ and the name in capitals) or from a
// JSON file (--config). The command line has priority over the environment, and the environment over the file.
//
// Results go to standard output. Errors go to standard error, in one line unless they quote the end of a node's
// log. The exit code is 0 for success, 1 for a failure or a rejected request, and 2 for a wrong command line.
// A crash ends the process with SIGABRT.
package main
