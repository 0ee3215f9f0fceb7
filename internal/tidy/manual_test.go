package tidy

import (
	"strings"
	"testing"
)

func TestManualLength(t *testing.T) {
	files := map[string]string{
		"README.md":           "one\ttwo\n",
		"CHANGELOG.md":        "three",
		"docs/a.md":           strings.Repeat("word ", maxManualWords-3),
		"docs/a.yml":          "not counted",
		"docs/reference/a.md": "not counted",
		"CONTRIBUTING.md":     "not counted",
	}
	want(t, ManualLength(tree(t, files)))
	files["docs/b.md"] = "more"
	want(t, ManualLength(tree(t, files)), "docs: 14001 words")
}
