// Command strict stores events as a strict run does. It is used to compare strict runs with the published
// AG-UI client.
//
// It reads runs from standard input, one JSON array of events per line. For each it writes one line:
// {"events":[…]} with the content of the run, or {"refused":"why"}.
//
// shapes.test.mjs sends the result to the client. An event that a strict run accepts must never make a reader
// fail.
package main
