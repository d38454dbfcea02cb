package tables

import (
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"
)

// Check reads all pages of a file, compares their checksums, and returns the number of rows.
func Check(r io.ReaderAt, size int64) (rows int64, err error) {
	defer func() {
		if p := recover(); p != nil { // the footer has no checksum, and the library trusts its numbers
			rows, err = 0, fmt.Errorf("the Parquet file is damaged: %v", p)
		}
	}()
	file, err := parquet.OpenFile(r, size)
	if err != nil {
		return 0, err
	}
	for _, group := range file.RowGroups() {
		for _, column := range group.ColumnChunks() {
			if err := checkColumn(column, group.NumRows()); err != nil {
				return 0, err
			}
		}
	}
	return file.NumRows(), nil
}

func checkColumn(column parquet.ColumnChunk, rows int64) error {
	pages := column.Pages()
	defer pages.Close()
	for found := int64(0); ; {
		page, err := pages.ReadPage()
		switch {
		case errors.Is(err, io.EOF) && found == rows:
			return nil
		case errors.Is(err, io.EOF):
			return fmt.Errorf("column %d of the Parquet file has %d rows instead of %d", column.Column(), found, rows)
		case err != nil:
			return err
		}
		found += page.NumRows()
		parquet.Release(page)
	}
}
