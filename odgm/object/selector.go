package object

import (
	"slices"
	"strings"
)

// Selector selects entries of an object. The zero value selects none.
type Selector struct {
	All      bool
	Keys     []string
	Prefixes []string
}

// Everything selects all entries.
var Everything = Selector{All: true}

// With returns the selector of what one of the two selects.
func (s Selector) With(other Selector) Selector {
	if s.All || other.All {
		return Everything
	}
	return Selector{Keys: slices.Concat(s.Keys, other.Keys), Prefixes: slices.Concat(s.Prefixes, other.Prefixes)}
}

// Selects reports whether an entry is selected.
func (s Selector) Selects(key string) bool {
	return s.All || slices.Contains(s.Keys, key) || slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// ParseSelector parses the patterns of the package file: exact keys, prefixes ending in '*', and
// "*" for all entries.
func ParseSelector(patterns []string) (Selector, error) {
	var s Selector
	for _, p := range patterns {
		prefix, isPrefix := strings.CutSuffix(p, "*")
		switch {
		case p == "*":
			return Everything, nil
		case isPrefix:
			normal, err := NormalizePrefix(prefix)
			if err != nil {
				return Selector{}, err
			}
			s.Prefixes = append(s.Prefixes, normal)
		default:
			key, err := NormalizeKey(p)
			if err != nil {
				return Selector{}, err
			}
			s.Keys = append(s.Keys, key)
		}
	}
	return s, nil
}
