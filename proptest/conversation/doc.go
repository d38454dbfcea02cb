// Package conversation describes what an agent says and does in a run or a thread. From that description, it derives both the
// events and what readers must get. It never reads an event and imports nothing of runlog, so a test that uses it does not
// compare the product with itself.
package conversation
