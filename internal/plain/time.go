package plain

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// ParseTime parses a time of RFC 3339 in each spelling that it allows: also with t and z in lower
// case, with a space between date and time, and with a leap second, which is the same as the second
// after it.
func ParseTime(text string) (time.Time, error) {
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return at, nil
	}
	const secondAt, length = len("2006-01-02T15:04:"), len("2006-01-02T15:04:05")
	normal := strings.ToUpper(strings.TrimSpace(text))
	leap := false
	if len(normal) > length {
		normal = strings.Replace(normal[:secondAt], " ", "T", 1) + normal[secondAt:]
		if leap = normal[secondAt:length] == "60"; leap {
			normal = normal[:secondAt] + "59" + normal[length:]
		}
	}
	at, err := time.Parse(time.RFC3339Nano, normal)
	if leap {
		at = at.Add(time.Second)
	}
	if err != nil || leap && !beginsMonth(at.UTC()) {
		return time.Time{}, fmt.Errorf("%q is not a time of RFC 3339, such as 2006-01-02T15:04:05Z", text)
	}
	return at, nil
}

// beginsMonth reports whether at is in the first second of a month, before which a leap second can
// be.
func beginsMonth(at time.Time) bool {
	return at.Day() == 1 && at.Hour() == 0 && at.Minute() == 0 && at.Second() == 0
}

// ParseMoment parses a time that people have typed: one that [ParseTime] accepts, or one as clocks
// show it, without a zone and perhaps without the seconds, the time of the day, or the date. The
// clocks are those of the zone of now. Without a date, it is the last such time before now or, with
// next, the first one after it. A space that stands for the plus sign of a zone is accepted, because
// that is what an address in which it is not encoded has.
func ParseMoment(text string, now time.Time, next bool) (time.Time, error) {
	text = strings.TrimSpace(text)
	if sign := len(text) - len("+01:00"); sign > len(time.DateOnly) && text[sign] == ' ' {
		text = text[:sign] + "+" + text[sign+1:]
	}
	if at, err := ParseTime(text); err == nil {
		return at, nil
	}
	if date := len(time.DateOnly); len(text) > date && (text[date] == 'T' || text[date] == 't') {
		text = text[:date] + " " + text[date+1:]
	}
	for _, form := range []string{time.DateTime, "2006-01-02 15:04", "2006-01-02 15:04Z07:00", time.DateOnly} {
		if at, err := time.ParseInLocation(form, text, now.Location()); err == nil {
			return at, nil
		}
	}
	for _, form := range []string{time.DateTime, "2006-01-02 15:04"} {
		at, err := time.ParseInLocation(form, now.Format(time.DateOnly+" ")+text, now.Location())
		switch {
		case err != nil:
		case next && !at.After(now):
			return at.AddDate(0, 0, 1), nil
		case !next && at.After(now):
			return at.AddDate(0, 0, -1), nil
		default:
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time such as 2006-01-02T15:04:05Z, 2006-01-02 15:04 or 15:04", text)
}

// ParseDuration is [time.ParseDuration], which also accepts a number of days, such as 7d.
func ParseDuration(text string) (time.Duration, error) {
	if number, found := strings.CutSuffix(text, "d"); found {
		if days, err := strconv.ParseUint(number, 10, 16); err == nil {
			return time.Duration(days) * 24 * time.Hour, nil
		}
	}
	return time.ParseDuration(text)
}
