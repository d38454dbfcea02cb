// Package scriptedagent is an agent for tests that speaks ACP. It does what a prompt says, step by step, and keeps its sessions
// in files, as real agents do. [Main] runs it as a process, and [Start] in the process of the test.
//
// The steps of a prompt are in its last text, separated by semicolons:
//
//	say TEXT        a chunk of the answer
//	think TEXT      a chunk of a thought
//	many N          N chunks, at once
//	tool NAME       a call that succeeds
//	stuck NAME      a call that never ends; a second step after it is never reached
//	deaf            hangs, and ignores a cancel
//	ask             a question for permission; the answer is said
//	ask twice       two questions at once, in any order; the answer to "first" is said before that to "second"
//	approve COMMAND a call with a question; if it is allowed, it never ends
//	withdraw        cancels the first question of the process
//	send JSON       any update
//	when FILE STEP  does the step when the file appears in its directory, also after the turn
//	oncancel WHAT   answers a cancelled prompt with this stop reason, or with an error
//	plan            a plan with one entry
//	recall          says all texts of prompts that the session knows, as JSON
//	sleep MS        does nothing for a while
//	orphan MS       starts a process that outlives the agent, if nobody ends it
//	forget MS       forgets the prompt, as an agent that ends before it has noted it, and does nothing for a while
//	fail            answers the prompt with an error
//	die             ends the agent
//
// Any other text gets the reply "ok". Everything that the agent is asked to do is written to its journal, one line each.
//
// Its traits are those of real agents:
//
//	load, resume    how it continues a session; without them it cannot
//	hasty           it repeats the conversation after its response to session/load
//	careless        it loads a session whose file is lost, without an error
//	talkative       it says a text when a setting changes
//	modeless        it rejects all settings
//	login           each process needs authenticate
//	version2        it speaks another version of ACP
package scriptedagent
