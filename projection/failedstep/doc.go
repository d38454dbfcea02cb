// Package failedstep says which step's error has ended a run. The tree of steps and the statistics both ask it, so they agree.
//
// The host knows the answer, and writes it into the field "by" of the record with the agent's exception:
//
//	"by":["order#1"]   the exception is the error of that step, or wraps it. If there are several, the outermost comes first
//	"by":[]            it is the agent's own exception
//	no such field      the host cannot tell, or is older than the empty list
//
// The record of a failed step has "by", too, which leads to the steps inside it. Only the third case needs a guess.
//
// by_field.go reads the field, and finder.go follows it. guess.go has the guess, and label.go names a step for statistics.
package failedstep
