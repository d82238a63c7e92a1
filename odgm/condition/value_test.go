package condition

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/google/cel-go/common/types"
	"github.com/google/cel-go/common/types/ref"
)

// TestNumbers compares the values of texts that are nearly numbers with what encoding/json reads.
func TestNumbers(t *testing.T) {
	check := func(text string) {
		t.Helper()
		var want ref.Val = types.String(text)
		var parsed any
		if json.Unmarshal([]byte(text), &parsed) == nil {
			want = fromJSON(parsed)
		}
		if got := value([]byte(text), true); !reflect.DeepEqual(got, want) {
			t.Errorf("%q is %T %v, want %T %v", text, got, got, want, want)
		}
	}
	for _, text := range []string{"", "-", ".", "0", "-0", "00", "01", "0.5", "1.", ".5", "+1", "1e3", "0x1p-2", "1_0", "Inf", "1.7976931348623157e309", "21.5"} {
		check(text)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		text := make([]byte, random.IntN(8))
		for i := range text {
			text[i] = "0123456789-.e "[random.IntN(14)]
		}
		check(string(text))
	}
}
