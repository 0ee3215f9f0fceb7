package tidy

import (
	"fmt"
	"path"
	"strings"
)

// maxManualWords keeps the manual readable in an hour. The subdirectories of docs are for look-up, and have no limit.
const maxManualWords = 14_000

// ManualLength checks the total length of README.md, CHANGELOG.md and docs/*.md. It counts words as wc -w does.
func ManualLength(t *Tree) []Problem {
	words := 0
	for _, f := range t.Text {
		if f.Path == "README.md" || f.Path == "CHANGELOG.md" || f.Dir() == "docs" && path.Ext(f.Path) == ".md" {
			words += len(strings.Fields(f.Body))
		}
	}
	if words <= maxManualWords {
		return nil
	}
	return []Problem{{"docs", 0, fmt.Sprintf("%d words in README.md, CHANGELOG.md and docs/*.md, over the limit of %d: move details to docs/reference",
		words, maxManualWords)}}
}
