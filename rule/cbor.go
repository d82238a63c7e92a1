package rule

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/device"
)

// The major types of CBOR (RFC 8949), and the additional information that is no small number.
const (
	cborUnsigned = iota
	cborNegative
	cborBytes
	cborText
	cborArray
	cborMap
	cborTag
	cborSimple

	cborOneByte    = 24
	cborHalf       = 25
	cborFloat      = 26
	cborDouble     = 27
	cborIndefinite = 31

	cborFalse, cborTrue, cborNull, cborUndefined = 20, 21, 22, 23
)

// cborDepth limits how deep values are nested.
const cborDepth = 64

// cborEpoch is the tag of a time in seconds since 1970.
const cborEpoch = cborTag<<5 | 1

// cbor reads CBOR. Tags are ignored, so a time is its text or number; only that of the member @time
// is always a text, as entries need it. Keys of maps become texts.
type cbor struct{ rest []byte }

func decodeCBOR(payload []byte) (any, error) {
	c := &cbor{payload}
	value, err := c.value(0)
	if err == nil && len(c.rest) > 0 {
		err = fault.New(fault.DecodeError, "%d bytes follow the value", len(c.rest))
	}
	return value, err
}

// head reads the beginning of a value. The number has the bits of a float if the type is simple.
func (c *cbor) head() (major, info byte, number uint64, err error) {
	if len(c.rest) == 0 {
		return 0, 0, 0, errShort
	}
	major, info = c.rest[0]>>5, c.rest[0]&31
	c.rest = c.rest[1:]
	if info < cborOneByte || info == cborIndefinite {
		return major, info, uint64(info), nil
	}
	if info > cborDouble {
		return 0, 0, 0, fault.New(fault.DecodeError, "the payload is not CBOR: additional information %d", info)
	}
	b, err := c.take(1 << (info - cborOneByte))
	if err != nil {
		return 0, 0, 0, err
	}
	var full [8]byte
	copy(full[8-len(b):], b)
	return major, info, binary.BigEndian.Uint64(full[:]), nil
}

func (c *cbor) take(n uint64) ([]byte, error) {
	if n > uint64(len(c.rest)) {
		return nil, errShort
	}
	b := c.rest[:n]
	c.rest = c.rest[n:]
	return b, nil
}

func (c *cbor) value(depth int) (any, error) {
	if depth > cborDepth {
		return nil, fault.New(fault.DecodeError, "values are nested deeper than %d levels", cborDepth)
	}
	major, info, n, err := c.head()
	if err != nil {
		return nil, err
	}
	switch major {
	case cborUnsigned:
		return unsigned(n), nil
	case cborNegative:
		if n > math.MaxInt64 {
			return -1 - float64(n), nil
		}
		return signed(-1 - int64(n)), nil
	case cborBytes, cborText:
		b, err := c.text(major, info, n)
		if major == cborText {
			return string(b), err
		}
		return b, err
	case cborArray:
		list := []any{}
		err := c.each(info, n, func() error {
			element, err := c.value(depth + 1)
			list = append(list, element)
			return err
		})
		return list, err
	case cborMap:
		all := map[string]any{}
		err := c.each(info, n, func() error {
			key, err := c.value(depth + 1)
			if err != nil {
				return err
			}
			name, err := textOf(key)
			if err != nil {
				name = fmt.Sprint(key)
			}
			epoch := name == device.Time && len(c.rest) > 0 && c.rest[0] == cborEpoch
			if all[name], err = c.value(depth + 1); err == nil && epoch {
				all[name], err = timeText(all[name])
			}
			return err
		})
		return all, err
	case cborTag:
		return c.value(depth + 1)
	}
	return simple(info, n)
}

// timeText returns seconds since 1970 in RFC 3339. A float64 has them exact to a microsecond.
func timeText(value any) (string, error) {
	const year10000 = 253402300800
	seconds, is := value.(float64)
	if !is || !(seconds >= 0 && seconds < year10000) {
		return "", fault.New(fault.DecodeError, "%s is %v, which is no time: want seconds since 1970", device.Time, value)
	}
	return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC().Format(time.RFC3339Nano), nil
}

// text reads bytes or a text, which can be in parts.
func (c *cbor) text(major, info byte, n uint64) ([]byte, error) {
	if info != cborIndefinite {
		return c.take(n)
	}
	all := []byte{}
	return all, c.each(info, 0, func() error {
		part, info, n, err := c.head()
		if err != nil {
			return err
		}
		if part != major || info == cborIndefinite {
			return fault.New(fault.DecodeError, "the payload is not CBOR: a text has a part of type %d", part)
		}
		b, err := c.take(n)
		all = append(all, b...)
		return err
	})
}

// each calls read for n elements, or until the break that ends an indefinite number of them.
func (c *cbor) each(info byte, n uint64, read func() error) error {
	const end = cborSimple<<5 | cborIndefinite
	for i := uint64(0); info == cborIndefinite || i < n; i++ {
		if info == cborIndefinite && len(c.rest) > 0 && c.rest[0] == end {
			c.rest = c.rest[1:]
			return nil
		}
		if err := read(); err != nil {
			return err
		}
	}
	return nil
}

func simple(info byte, n uint64) (any, error) {
	switch info {
	case cborFalse, cborTrue:
		return info == cborTrue, nil
	case cborNull, cborUndefined:
		return nil, nil
	case cborHalf:
		return half(uint16(n)), nil
	case cborFloat:
		return float64(math.Float32frombits(uint32(n))), nil
	case cborDouble:
		return math.Float64frombits(n), nil
	}
	return nil, fault.New(fault.DecodeError, "the payload is not CBOR: simple value %d", n)
}

// half returns a float of 16 bits: a sign, 5 bits of exponent and 10 of fraction.
func half(bits uint16) float64 {
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	value := math.Ldexp(fraction+1024, exponent-25)
	switch {
	case exponent == 0:
		value = math.Ldexp(fraction, -24)
	case exponent == 31 && fraction == 0:
		value = math.Inf(1)
	case exponent == 31:
		value = math.NaN()
	}
	if bits>>15 == 1 {
		value = -value
	}
	return value
}
