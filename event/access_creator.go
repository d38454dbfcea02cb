package event

// Creator names the credential that has created a run in a secure cluster. Its JSON is part of the API.
type Creator struct {
	// Key is the id of the access key, or of the access key that signed the ticket.
	Key KeyID `json:"key"`
	// Sub is the subject of a ticket, or empty. A ticket is a short-lived credential with a part of the rights of an access key.
	Sub string `json:"sub,omitempty"`
}

// Sender is the credential of a command that can create a run. Only secure clusters of [command.LevelRetries] set it.
type Sender struct {
	Creator
	// Writes says that the credential has the permission "write" for the run's thread.
	Writes bool
}
