package scan

// Object iterates over the fields of a JSON object, in order, without decoding them. Repeated names are included.
type Object struct {
	Broken bool // once Next has returned false: the text is no complete object

	b []byte
	i int
}

// Fields starts an iteration over the fields of raw. If raw is not an object, there are no fields.
func Fields(raw []byte) Object {
	i := SkipSpace(raw, 0)
	if i >= len(raw) || raw[i] != '{' {
		return Object{Broken: true}
	}
	return Object{b: raw, i: i + 1}
}

// Next returns the next field: its name as written, without quotes, and its value.
func (o *Object) Next() (name, value []byte, ok bool) {
	i := SkipSpace(o.b, o.i)
	if i < len(o.b) && o.b[i] == ',' {
		i = SkipSpace(o.b, i+1)
	}
	if i >= len(o.b) || o.b[i] != '"' {
		o.Broken = o.Broken || i >= len(o.b) || o.b[i] != '}'
		o.b, o.i = nil, 0
		return nil, nil, false
	}
	end := StringEnd(o.b, i)
	if end < 0 {
		return o.stop()
	}
	name = o.b[i+1 : end-1]
	i = SkipSpace(o.b, end)
	if i >= len(o.b) || o.b[i] != ':' {
		return o.stop()
	}
	i = SkipSpace(o.b, i+1)
	if end = ValueEnd(o.b, i); end < 0 {
		return o.stop()
	}
	o.i = end
	return name, o.b[i:end], true
}

func (o *Object) stop() (name, value []byte, ok bool) {
	*o = Object{Broken: true}
	return nil, nil, false
}

// Array iterates over the elements of an array.
type Array struct {
	Broken bool // once Next has returned false: the text is no complete array

	b []byte
	i int
}

// Elements starts an iteration over raw. If raw is not an array, there are no elements.
func Elements(raw []byte) Array {
	i := SkipSpace(raw, 0)
	if i >= len(raw) || raw[i] != '[' {
		return Array{Broken: true}
	}
	return Array{b: raw, i: i + 1}
}

// Next returns the next element.
func (a *Array) Next() (value []byte, ok bool) {
	i := SkipSpace(a.b, a.i)
	if i < len(a.b) && a.b[i] == ',' {
		i = SkipSpace(a.b, i+1)
	}
	if i >= len(a.b) || a.b[i] == ']' {
		a.Broken = a.Broken || i >= len(a.b)
		a.b, a.i = nil, 0
		return nil, false
	}
	end := ValueEnd(a.b, i)
	if end < 0 {
		*a = Array{Broken: true}
		return nil, false
	}
	a.i = end
	return a.b[i:end], true
}

// Field returns the value of an object's field, or nil. If the name appears more than once, it is the last value.
func Field(object []byte, name string) (value []byte) {
	fields := Fields(object)
	for n, v, ok := fields.Next(); ok; n, v, ok = fields.Next() {
		if string(Text(n)) == name {
			value = v
		}
	}
	return value
}

// TextField returns the text of an object's field, or "" if it is no string.
func TextField(object []byte, name string) string {
	value := Field(object, name)
	if !IsString(value) {
		return ""
	}
	return string(Text(value[1 : len(value)-1]))
}
