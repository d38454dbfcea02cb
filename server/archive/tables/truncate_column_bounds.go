package tables

import "github.com/parquet-go/parquet-go"

// The bounds of a Parquet column are its smallest and its largest value. parquet-go copies the bounds of each page about ten
// times, for the page index and the footer, which is costly for long texts. The wrappers in this file give it only the beginning
// of these texts. That is enough for the page index, which has their first 16 bytes. [withoutLongBounds] removes from the footer
// what was shortened here.

// shortBoundsSchema is the schema of a row whose text columns have short bounds. The only method that matters is
// [shortBoundsPage.Bounds]. The other wrappers lead there: schema, field, type, column buffer, page.
type shortBoundsSchema struct{ parquet.Node }

// Fields returns the columns.
func (s shortBoundsSchema) Fields() (fields []parquet.Field) {
	for _, f := range s.Node.Fields() {
		if f.Type().Kind() == parquet.ByteArray {
			f = shortBoundsField{f}
		}
		fields = append(fields, f)
	}
	return fields
}

type shortBoundsField struct{ parquet.Field }

// Type returns the type of the column.
func (f shortBoundsField) Type() parquet.Type { return shortBoundsType{f.Field.Type()} }

type shortBoundsType struct{ parquet.Type }

// NewColumnBuffer returns the buffer for the values of a page. A column with a dictionary does not use it.
func (t shortBoundsType) NewColumnBuffer(column, values int) parquet.ColumnBuffer {
	return shortBoundsBuffer{t.Type.NewColumnBuffer(column, values)}
}

type shortBoundsBuffer struct{ parquet.ColumnBuffer }

// Page returns the buffered values.
func (b shortBoundsBuffer) Page() parquet.Page { return shortBoundsPage{b.ColumnBuffer.Page()} }

type shortBoundsPage struct{ parquet.Page }

// Bounds returns the beginnings of the smallest and the largest text. A shortened text has one byte more than the footer allows,
// so that [withoutLongBounds] recognises and removes it.
func (p shortBoundsPage) Bounds() (lower, upper parquet.Value, ok bool) {
	shorten := func(v parquet.Value) parquet.Value {
		if text := v.ByteArray(); len(text) > maxBoundBytes {
			return parquet.ByteArrayValue(text[:maxBoundBytes+1])
		}
		return v
	}
	lower, upper, ok = p.Page.Bounds()
	return shorten(lower), shorten(upper), ok
}
