package settings

import (
	"flag"
	"fmt"
	"math"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Words is a list separated by commas or spaces. The word "none" is ignored.
type Words []string

// Func is a flag.Value that calls a function.
type Func func(text string) error

// Set implements flag.Value.
func (f Func) Set(text string) error { return f(text) }

func (Func) String() string { return "" }

// Want is an error that describes the valid values.
type Want string

func (w Want) Error() string { return "want " + string(w) }

// Port is an address of the form host:port whose port can be set.
type Port string

// Set implements flag.Value.
func (p *Port) Set(text string) error {
	port, err := strconv.Atoi(strings.TrimSpace(text))
	if err != nil || port < 0 || port > math.MaxUint16 {
		return Want("a port from 0 to 65535")
	}
	host, _, _ := net.SplitHostPort(string(*p))
	*p = Port(net.JoinHostPort(host, strconv.Itoa(port)))
	return nil
}

func (p *Port) String() string {
	_, port, _ := net.SplitHostPort(string(*p))
	return port
}

// set sets the value.
func (f *Field) set(origin, text string) error {
	var err error
	if v, ok := f.value.(flag.Value); ok {
		err = v.Set(text)
	} else if want := f.parse(strings.TrimSpace(text), strings.HasSuffix(origin, "_MS")); want != "" {
		err = want
	}
	if _, ok := err.(Want); ok {
		return fmt.Errorf("%s=%.100q: %w", origin, text, err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", origin, err)
	}
	return nil
}

// parse sets a value that is not a flag.Value. It returns "" if the text is valid.
func (f *Field) parse(text string, millis bool) (want Want) {
	if f.choices != nil && text != "" {
		return f.choose(text)
	}
	var err error
	switch v := f.value.(type) {
	case *string:
		if *v = text; f.check != nil && text != "" && !f.check(text) {
			return f.wanted
		}
	case *[]string:
		*v = items(text, func(r rune) bool { return r == ',' })
	case *Words:
		*v = items(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
		*v = slices.DeleteFunc(*v, func(word string) bool { return word == "none" })
	case *bool:
		if *v, err = strconv.ParseBool(text); err != nil {
			return "true or false"
		}
	case *time.Duration:
		units, unit := "seconds", time.Second
		if millis {
			units, unit = "milliseconds", time.Millisecond
		}
		*v, err = Duration(text, unit)
		return f.withinDuration(*v, err, units)
	default:
		n := reflect.ValueOf(v).Elem()
		i, err := strconv.ParseInt(text, 10, n.Type().Bits())
		n.SetInt(i)
		return f.within(i, err, "a whole number")
	}
	return ""
}

// choose sets the value to one of the valid texts, or to its index.
func (f *Field) choose(text string) (want Want) {
	i := slices.IndexFunc(f.choices, func(choice string) bool { return strings.EqualFold(choice, text) })
	if i < 0 {
		last := len(f.choices) - 1
		return Want(strings.Join(f.choices[:last], ", ") + " or " + f.choices[last])
	}
	if v, ok := f.value.(*string); ok {
		*v = f.choices[i]
		return ""
	}
	reflect.ValueOf(f.value).Elem().SetInt(int64(i))
	return ""
}

// within checks the bounds of a number. It returns "" if the number is valid.
func (f *Field) within(n int64, err error, want string) Want {
	switch {
	case err == nil && f.least <= n && n <= f.most:
		return ""
	case f.most < math.MaxInt64:
		want = fmt.Sprintf("%s from %d to %d", want, f.least, f.most)
	case f.least > 0:
		want = fmt.Sprintf("%s above %d", want, f.least-1)
	}
	return Want(want)
}

// withinDuration is like within for a duration, whose bounds are in nanoseconds.
func (f *Field) withinDuration(d time.Duration, err error, units string) Want {
	least, most := time.Duration(f.least), time.Duration(f.most)
	want := f.within(int64(d), err, "a duration such as 30s, or a number of "+units)
	switch {
	case want == "":
	case most < math.MaxInt64:
		want = Want(fmt.Sprintf("a duration from %s to %s, or a number of %s", least, most, units))
	case least > 1:
		want = Want(fmt.Sprintf("a duration of at least %s, or a number of %s", least, units))
	}
	return want
}

// Duration parses a duration such as 30s or 7d, or a number of units. Durations of more than 146 years
// are invalid, so that callers can double a duration.
func Duration(text string, unit time.Duration) (d time.Duration, err error) {
	if days, found := strings.CutSuffix(text, "d"); found {
		if _, nerr := strconv.ParseFloat(days, 64); nerr == nil {
			text, unit = days, 24*time.Hour
		}
	}
	if n, nerr := strconv.ParseFloat(text, 64); nerr != nil {
		d, err = time.ParseDuration(text)
	} else if n *= float64(unit); math.Abs(n) < math.MaxInt64 {
		d = time.Duration(n)
	} else {
		err = strconv.ErrRange
	}
	if d > math.MaxInt64/2 {
		err = strconv.ErrRange
	}
	return d, err
}

// items splits a list and removes spaces around its items.
func items(text string, between func(rune) bool) []string {
	list := strings.FieldsFunc(text, between)
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return slices.DeleteFunc(list, func(item string) bool { return item == "" })
}
