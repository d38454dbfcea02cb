package rawjson

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
)

// A json.Encoder escapes U+2028 and U+2029 in raw JSON, and it has no setting against that.
var options = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false))

// Marshal is like json.Marshal, but does not escape <, >, &, U+2028 and U+2029 in raw JSON.
func Marshal(v any) ([]byte, error) { return jsonv2.Marshal(v, options) }
