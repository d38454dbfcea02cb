// Package translation turns the messages of an agent with the Agent Client Protocol (ACP) into AG-UI events,
// and these events back into messages for an ACP client. The events contain everything: [Reader] returns the
// same updates that the agent sent, in the same order and each once.
//
// Begin with [Scribe] in to_agui.go, which translates from ACP to AG-UI. [Reader] in to_acp.go translates back.
//
// The package only computes. It uses neither the log nor the agent.
//
// The arguments of a call are its last rawInput, or else its diffs or locations. Its result is made from rawOutput, the
// terminal output and content. A call that is unfinished at the end of its turn gets its output so far, and a later report
// replaces that.
package translation
