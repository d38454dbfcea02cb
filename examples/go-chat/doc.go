// Command go-chat is a chat with live text, tools and approvals. Its host may die at any moment.
//
//	go-chat openai MODEL       a host, with OPENAI_API_KEY
//	go-chat anthropic MODEL    a host, with ANTHROPIC_API_KEY
//	go-chat talk THREAD        the user's side
//
// RUNLOG_SERVER has the addresses of the nodes, separated by commas. The default is http://127.0.0.1:4437.
package main
