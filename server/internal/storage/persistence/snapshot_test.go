package persistence

import "testing"

func TestCompactionDue(t *testing.T) {
	const mb = 1 << 20
	usual := sizes{keys: 100 * mb, base: 110 * mb, memory: 125 * mb}
	inflated := sizes{keys: 66 * mb, base: 66 * mb, memory: 2 * mb} // by the outcomes of a transaction over all slots
	for _, c := range []struct {
		name         string
		last         sizes
		size, memory int64 // in MB
		want         bool
	}{
		{"few overwrites", usual, 140, 125, false},
		{"many overwrites", usual, 170, 125, true},
		{"only new keys", usual, 410, 500, false},
		{"most keys deleted", usual, 111, 10, true},
		{"below the minimum size", sizes{}, 63, 0, false},
		{"no snapshot since the restart", sizes{}, 170, 100, true},
		{"nothing since a snapshot that exceeds the memory", sizes{keys: 66 * mb, base: 66 * mb}, 66, 0, false},
		{"overwrites after an inflated snapshot", inflated, 2000, 1000, true},
	} {
		if got := c.last.compactionDue(Config{RewritePercent: 100, RewriteMinSize: 64 * mb}, c.size*mb, c.memory*mb); got != c.want {
			t.Errorf("%s: due is %v", c.name, got)
		}
	}
}
