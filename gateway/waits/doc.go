// Package waits serves hosts whose runs wait: for a time, for a message in the thread's queue, or for the runs that they have
// called. It also gives the first input to a run that resumes an interrupt.
package waits
