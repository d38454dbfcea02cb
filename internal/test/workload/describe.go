package workload

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Describe shows the fields that a command sets, for the message of a failed test.
func Describe(c command.Command) string { return describe(reflect.ValueOf(c)) }

func describe(v reflect.Value) string {
	v = reflect.Indirect(v)
	switch value := v.Interface().(type) {
	case event.Event:
		return string(value.Raw)
	case event.IdempotencyKey:
		return fmt.Sprintf("%x", value[:2])
	case []byte:
		return fmt.Sprintf("%#q", value)
	}
	var parts []string
	switch v.Kind() {
	case reflect.Struct:
		for field, member := range v.Fields() {
			if field.IsExported() && !member.IsZero() {
				parts = append(parts, field.Name+":"+describe(member))
			}
		}
	case reflect.Slice:
		for _, element := range v.Seq2() {
			parts = append(parts, describe(element))
		}
	default:
		return fmt.Sprint(v)
	}
	return "{" + strings.Join(parts, " ") + "}"
}
