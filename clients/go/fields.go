package lifeboat

import (
	"fmt"
	"reflect"
	"time"
)

// stepValue returns a step as a scenario file has it. Options with a zero value are not set.
func stepValue(required Fields, options any) any {
	fields := merged(required, fieldsOf(options))
	for name, value := range fields {
		if duration, isDuration := value.(time.Duration); isDuration {
			fields[name] = fmt.Sprintf("%dms", (duration + time.Millisecond - 1).Milliseconds())
		}
	}
	if more, hasMore := fields["more_nodes"].([]string); hasMore {
		fields["node"] = append([]string{fields["node"].(string)}, more...)
		delete(fields, "more_nodes")
	}
	// The step "run" has a single value instead of fields.
	if value, isSingle := fields[""]; isSingle {
		return value
	}
	return fields
}

func fieldsOf(options any) Fields {
	fields := Fields{}
	if options == nil {
		return fields
	}
	structs := reflect.ValueOf(options)
	for index := 0; index < structs.Len(); index++ {
		for _, field := range reflect.VisibleFields(structs.Type().Elem()) {
			if value := structs.Index(index).FieldByIndex(field.Index); !value.IsZero() {
				fields[field.Tag.Get("step")] = value.Interface()
			}
		}
	}
	return fields
}
