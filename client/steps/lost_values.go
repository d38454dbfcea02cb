package steps

import (
	"encoding"
	"encoding/json"
	"reflect"

	"github.com/runlog/runlog/internal/rawjson"
)

// This file finds the values that a result loses in JSON, such as those of unexported fields. The agent would get zero values
// instead, and could not notice that.

// lostPath returns the path of a part that is not zero in a result, but is zero in its decoded copy. Both have the same type.
func lostPath(result, decoded reflect.Value) (path string, isLost bool) {
	switch result.Kind() {
	case reflect.Interface:
		return lostInInterface(result, decoded)
	case reflect.Pointer:
		if !result.IsNil() && !decoded.IsNil() {
			return lostPath(result.Elem(), decoded.Elem())
		}
	case reflect.Struct:
		return lostField(result, decoded)
	case reflect.Slice, reflect.Array:
		for i := 0; canHideValues(result.Type().Elem()) && i < min(result.Len(), decoded.Len()); i++ {
			if path, isLost = lostPath(result.Index(i), decoded.Index(i)); isLost {
				return "[]" + path, true
			}
		}
	case reflect.Map:
		for entries := result.MapRange(); canHideValues(result.Type().Elem()) && entries.Next(); {
			if copied := decoded.MapIndex(entries.Key()); copied.IsValid() {
				if path, isLost = lostPath(entries.Value(), copied); isLost {
					return "[]" + path, true
				}
			}
		}
	}
	return "", false
}

// lostInInterface compares the value in an interface. JSON turns a struct there into a map, so it is decoded again, with its type.
func lostInInterface(result, decoded reflect.Value) (path string, isLost bool) {
	if result.IsNil() || !result.CanInterface() || !canHideValues(result.Elem().Type()) {
		return "", false
	}
	if !decoded.IsNil() && decoded.Elem().Type() == result.Elem().Type() {
		return lostPath(result.Elem(), decoded.Elem())
	}
	if encodesItself(result.Elem().Type()) {
		return "", false // the agent gets the JSON that the type has chosen
	}
	typed := reflect.New(result.Elem().Type())
	value, err := rawjson.Marshal(result.Interface())
	if err != nil || decodeResult(value, typed.Interface()) != nil {
		return "", false
	}
	return lostPath(result.Elem(), typed.Elem())
}

// lostField compares two structs. It descends only where JSON does, because other fields can lead back to their owner.
func lostField(result, decoded reflect.Value) (path string, isLost bool) {
	t := result.Type()
	hasOwnForm := encodesItself(t)
	for i := range t.NumField() {
		field := t.Field(i)
		isWritten := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
		if hasOwnForm && !isWritten && decodesItself(t) {
			continue // such a type can hold one value in several ways, as time.Time does
		}
		original, copied := result.Field(i), decoded.Field(i)
		if isWritten && !hasOwnForm && canHideValues(field.Type) {
			path, isLost = lostPath(original, copied)
		} else {
			isLost = !isEmpty(original) && isEmpty(copied)
		}
		if isLost {
			return "." + field.Name + path, true
		}
	}
	return "", false
}

// isEmpty reports whether a value is zero, or is a collection without elements.
func isEmpty(v reflect.Value) bool {
	if kind := v.Kind(); kind == reflect.Slice || kind == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}

func canHideValues(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface, reflect.Pointer, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return true
	}
	return false
}

func encodesItself(t reflect.Type) bool {
	return hasMethodsOf[json.Marshaler](t) || hasMethodsOf[encoding.TextMarshaler](t)
}

func decodesItself(t reflect.Type) bool {
	return hasMethodsOf[json.Unmarshaler](t) || hasMethodsOf[encoding.TextUnmarshaler](t)
}

func hasMethodsOf[Interface any](t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[Interface]()) || reflect.PointerTo(t).Implements(reflect.TypeFor[Interface]())
}
