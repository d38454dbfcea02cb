// Package threads serves threads: the runs of one conversation, with their messages and events.
//
// api.go lists and reads threads, and delete.go deletes them. history_consistent_read.go reads the runs and the messages of a
// thread at one moment. shortened_conversation.go shortens the conversation for a new run, and prompt.go converts it for a
// model, with the other prompt_*.go files. tail.go streams the events of all runs, with the cursors of cursor.go. connect.go
// and connect_idle_thread.go serve AG-UI clients that connect to a thread. interrupts.go lists interrupts. step_records.go
// gives hosts the step records of all runs.
package threads
