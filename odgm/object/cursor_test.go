package object

import "testing"

// The cursor of a listing begins with the number of a partition, of which a class can have 65,535.
func TestCursorsDiffer(t *testing.T) {
	for number := range 65535 {
		page := Page{Cursor: append([]byte{byte(number >> 8), byte(number)}, "12345678"...)}
		_, row := page.Row()
		if _, place := page.Place(); row || place {
			t.Errorf("the cursor of partition %d counts as that of a row", number)
		}
	}
	for _, own := range []string{"", "1234567", "12345678"} {
		page := Page{Cursor: PlaceCursor([]byte(own))}
		if _, row := page.Row(); row {
			t.Errorf("the place of %q counts as a row", own)
		}
	}
}
