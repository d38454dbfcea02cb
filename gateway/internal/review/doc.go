// Package review checks decisions on interrupts against their thread before they are proposed, so that an approval applies
// only to the tool call that the person has seen. It also rejects messages that change an approved call. See [event.Review].
package review
