package steps

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"

	"github.com/runlog/runlog/internal/rawjson"
)

// This file encodes and decodes the results of steps. encoding/json turns each number in an interface into a float64,
// which rounds large integers. The decoder here keeps them exact.

// ErrResultNotStored matches the [Error] of a step whose function has returned, but whose result or events are no valid
// JSON, lose a value in JSON, are too large, or break the grammar. The function has had its effect. So it does not run again: not
// with [WithRetry], and not in a retry of the run.
var ErrResultNotStored = errors.New("the result of the step could not be stored")

// encodeResult returns the JSON of a result. It also decodes that JSON once, and fails if that does not work, because a host
// that replays the step would fail in the same way. And it fails if the decoded value lacks a part of the result.
func encodeResult[T any](result T) (value json.RawMessage, err error) {
	defer func() {
		if p := recover(); p != nil { // in a MarshalJSON or an UnmarshalJSON
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	if value, err = rawjson.Marshal(result); err != nil {
		return nil, err
	}
	decoded := new(T)
	if err = decodeResult(value, decoded); err != nil {
		return nil, err
	}
	if path, isLost := lostPath(reflect.ValueOf(&result), reflect.ValueOf(decoded)); isLost {
		return nil, fmt.Errorf("it would lose the value of result%s. Return a type whose fields are all exported and encoded", path)
	}
	return value, nil
}

// decodeResult is like json.Unmarshal, but it rounds no integer that goes into an interface.
func decodeResult(value json.RawMessage, into any) error {
	if !hasManyDigits(value) {
		return json.Unmarshal(value, into)
	}
	d := json.NewDecoder(bytes.NewReader(value))
	// Decode all numbers in interfaces as json.Number, and then convert each to the type that keeps its value.
	d.UseNumber()
	if err := d.Decode(into); err != nil {
		return err
	}
	convertNumbers(reflect.ValueOf(into))
	return nil
}

// exactDigits is how many digits of an integer a float64 always holds.
const exactDigits = 15

// hasManyDigits reports whether JSON can have an integer that a float64 cannot hold.
func hasManyDigits(value []byte) bool {
	digits := 0
	for _, c := range value {
		if c < '0' || c > '9' {
			digits = 0
			continue
		}
		digits++
		if digits > exactDigits {
			return true
		}
	}
	return false
}

// convertNumbers replaces each json.Number that the decoder has put into an interface.
func convertNumbers(v reflect.Value) {
	if v.CanAddr() && v.Addr().Type().Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return // the type has decoded itself
	}
	switch v.Kind() {
	case reflect.Interface:
		if v.CanSet() && !v.IsNil() {
			v.Set(reflect.ValueOf(convertNumbersInAny(v.Interface())))
		}
	case reflect.Pointer:
		convertNumbers(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() || field.Anonymous {
				convertNumbers(v.Field(i))
			}
		}
	case reflect.Slice, reflect.Array:
		// A slice of bytes has no interface, so skip it.
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			convertNumbers(v.Index(i))
		}
	case reflect.Map:
		// reflect cannot change the value of a map in place, so convert a copy, and store that.
		for entries := v.MapRange(); v.CanSet() && entries.Next(); {
			element := reflect.New(v.Type().Elem()).Elem()
			element.Set(entries.Value())
			convertNumbers(element)
			v.SetMapIndex(entries.Key(), element)
		}
	}
}

// convertNumbersInAny is convertNumbers for what the decoder makes for an interface.
func convertNumbersInAny(value any) any {
	switch v := value.(type) {
	case json.Number:
		return numberOf(v)
	case []any:
		for i := range v {
			v[i] = convertNumbersInAny(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = convertNumbersInAny(v[name])
		}
	}
	return value
}

// numberOf returns a float64, unless that would change an integer or its JSON. For example, 9007199254740993 becomes an
// int64, because a float64 would round it. An integer beyond 64 bits stays a json.Number if a float64 would change its JSON.
func numberOf(n json.Number) any {
	text := n.String()
	f, err := n.Float64()
	if err != nil {
		return n
	}
	if len(text) <= exactDigits || strings.ContainsAny(text, ".eE") {
		return f
	}
	// sameJSON: the float is encoded with the same digits. exact: the float also has exactly this value.
	sameJSON, exact := strconv.FormatFloat(f, 'f', -1, 64) == text, big.NewFloat(f).Text('f', 0) == text
	if sameJSON && exact {
		return f
	}
	if i, err := n.Int64(); err == nil {
		return i
	}
	if u, err := strconv.ParseUint(text, 10, 64); err == nil {
		return u
	}
	if sameJSON { // beyond 64 bits, such as 100000000000000000000: encoding/json writes the same digits again
		return f
	}
	return n
}
