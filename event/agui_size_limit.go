package event

// MaxEventBytes is the maximum size of an event's JSON. A base64-encoded attachment of 12 MB fits into it.
const MaxEventBytes = 16 << 20

// MaxResultBytes is the maximum size of a TOOL_CALL_RESULT's JSON. It leaves room for the ids beside a content of
// [MaxEventBytes]. Go clients of all versions accept a line of a tail that is 4 KiB longer than MaxEventBytes.
const MaxResultBytes = MaxEventBytes + 3<<10

// maxBytes returns the maximum size of an event of this type.
func (t Type) maxBytes() int {
	if t == TypeToolCallResult {
		return MaxResultBytes
	}
	return MaxEventBytes
}
