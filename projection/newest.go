package projection

import "unicode/utf8"

// AppendNewest appends the newest messages of a transcript as an array, at most n of them. It also returns how many older
// ones it left out.
func AppendNewest(dst []byte, transcript Fold, n int) ([]byte, int) {
	all := transcript.(*transcriptFold).shown()
	omitted := max(0, len(all)-n)
	return appendMessages(dst, all[omitted:]), omitted
}

// briefArguments is how many bytes of a call's arguments [AppendBrief] keeps.
const briefArguments = 100

// AppendBrief appends a tool history in which each call has only the beginning of its arguments, and no result.
func AppendBrief(dst []byte, tools Fold) []byte {
	return appendCalls(dst, tools.(*toolsFold).list, (*toolCall).appendBrief)
}

// beginning returns at most n bytes of a JSON string's body. It does not divide characters or escape sequences.
func beginning(body []byte, n int) []byte {
	at := 0
	for at < len(body) {
		_, size := utf8.DecodeRune(body[at:])
		if body[at] == '\\' {
			size = 2
			if escape := body[at:]; len(escape) >= 6 && escape[1] == 'u' {
				size = 6
				if c := escape[3] | 0x20; escape[2]|0x20 == 'd' && (c == '8' || c == '9' || c == 'a' || c == 'b') && len(escape) >= 12 && escape[6] == '\\' {
					size = 12 // two halves of a surrogate pair
				}
			}
		}
		if at+size > min(n, len(body)) {
			break
		}
		at += size
	}
	return body[:at]
}
