// Package review compares the answers to interrupts with their thread before they are proposed. See [event.Review].
package review
