// Package mutation proves that the tests can fail. It switches off one mechanism of the product at a time, for example
// the epoch fence. The test for that mechanism must then fail.
//
// The switches are added to a copy of the source that only the compiler sees (go test -overlay). The tests are compiled
// once with all switches, and a variable of the environment chooses one.
package mutation
