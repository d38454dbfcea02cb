package tables

import (
	"encoding/binary"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// maxBoundBytes limits the minimum and the maximum of a column in the footer. The longest id fits.
const maxBoundBytes = 256

// withoutLongBounds removes long minimums and maximums of columns from the footer of a Parquet file. To save work, the writer
// got only the beginning of long texts ([shortBoundsPage]), so these values are not true bounds, and a query must not use them to
// skip rows. Whole values would be too large, because every query reads all footers.
func withoutLongBounds(file []byte) ([]byte, error) {
	const magic = "PAR1" // a file ends with the footer, its length in four bytes, and this text
	end := len(file) - 4 - len(magic)
	start := end - int(binary.LittleEndian.Uint32(file[end:]))
	var footer format.FileMetaData
	if err := thrift.Unmarshal(new(thrift.CompactProtocol), file[start:end], &footer); err != nil {
		return nil, err
	}
	for _, group := range footer.RowGroups {
		for i := range group.Columns {
			if s := &group.Columns[i].MetaData.Statistics; max(len(s.MinValue), len(s.MaxValue)) > maxBoundBytes {
				s.MinValue, s.MaxValue, s.Min, s.Max = nil, nil, nil, nil
			}
		}
	}
	encoded, err := thrift.Marshal(new(thrift.CompactProtocol), &footer)
	if err != nil {
		return nil, err
	}
	file = append(file[:start], encoded...)
	return append(binary.LittleEndian.AppendUint32(file, uint32(len(encoded))), magic...), nil
}
