package verify

import "fmt"

const (
	maxListed    = 100 // differences in a report
	maxNameBytes = 256 // of a listed key
)

// Kind classifies a difference.
type Kind string

// The kinds of differences. A key counts once, under the first kind that applies.
const (
	Missing  Kind = "missing" // only the source has the key
	Extra    Kind = "extra"   // only the target has the key
	Type     Kind = "type"
	Value    Kind = "value"
	FieldTTL Kind = "field-ttl"
	Stream   Kind = "stream" // the entries are equal, but not the counters, groups, consumers or pending entries
	TTL      Kind = "ttl"
	Function Kind = "function" // a library is missing, extra or different
)

// Difference is a key or function library on which both sides disagree.
type Difference struct {
	Kind   Kind   `json:"kind"`
	DB     int    `json:"db"`
	Key    string `json:"key"` // or the library's name; a long one ends in "..."
	Detail string `json:"detail"`
}

// String returns one line, with the name quoted.
func (d Difference) String() string {
	if d.Kind == Function {
		return fmt.Sprintf("library %q: %s", d.Key, d.Detail)
	}
	return fmt.Sprintf("key %q in database %d: %s", d.Key, d.DB, d.Detail)
}

// Report is the result of a comparison. Its JSON names are a public interface.
type Report struct {
	Keys      int64 `json:"keys"`      // selected keys of the source
	Functions int   `json:"functions"` // libraries of the source
	// Expired counts keys that are equal only in that they are absent or past their TTL on each side.
	Expired int64 `json:"expired"`
	// Unreplicated counts streams that differ only in state that Redis does not replicate.
	Unreplicated int64 `json:"unreplicated"`

	Total       int64          `json:"total"` // of differences
	Counts      map[Kind]int64 `json:"counts"`
	Differences []Difference   `json:"differences"` // the first 100
	// Notes tell the user what was not compared, or not exactly.
	Notes []string `json:"notes,omitempty"`
}

// Equal reports whether no difference was found.
func (r *Report) Equal() bool { return r.Total == 0 }

func (r *Report) add(kind Kind, db int, key, detail string) {
	r.Total++
	r.Counts[kind]++
	if len(r.Differences) == maxListed {
		return
	}
	if len(key) > maxNameBytes {
		key = key[:maxNameBytes] + "..."
	}
	r.Differences = append(r.Differences, Difference{kind, db, key, detail})
}
