package config

import (
	"slices"
	"strings"
)

const maxSuggestions = 3

// suggestNames returns the settings closest to a misspelled name, if any are close enough.
func suggestNames(name string) []string {
	name = strings.ToLower(name)
	if len(name) > maxErrorName {
		return nil
	}
	most := 1 + len(name)/4 // allow one edit, plus one per four letters
	best := most
	var near []string
	for known := range byName() {
		d := editDistance(name, known)
		if len(name) >= 4 && strings.HasPrefix(known, name) {
			d = min(d, most) // an abbreviation always qualifies
		}
		if d < best {
			best, near = d, nil
		}
		if d == best {
			near = append(near, known)
		}
	}
	slices.Sort(near)
	if len(near) > maxSuggestions {
		return nil // too ambiguous to help
	}
	return near
}

// editDistance returns the optimal string alignment distance (Levenshtein with transpositions). It treats spaces,
// dashes and underscores as equal.
func editDistance(a, b string) int {
	dash := strings.NewReplacer("_", "-", " ", "-")
	a, b = dash.Replace(a), dash.Replace(b)
	before, last, next := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := 1; i <= len(a); i++ {
		next[0] = i
		for j := 1; j <= len(b); j++ {
			wrong := last[j-1]
			if a[i-1] != b[j-1] {
				wrong++
			}
			next[j] = min(wrong, last[j]+1, next[j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				next[j] = min(next[j], before[j-2]+1)
			}
		}
		before, last, next = last, next, before
	}
	return last[len(b)]
}
