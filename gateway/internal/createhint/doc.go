// Package createhint tells a writer how to create the run or stream that its append has not found.
package createhint
