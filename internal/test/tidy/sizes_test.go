package tidy

import (
	"strings"
	"testing"
)

func TestCommentWidths(t *testing.T) {
	full := "// " + strings.Repeat("µ", maxColumns-3)
	want(t, CommentWidths(tree(t, map[string]string{
		"a/fits.go":      full + "\n//go:generate " + full + "\nvar s = `a" + full + "`",
		"a/wide_test.go": full + "x\n\t" + full + "\nvar a int " + full,
	})),
		"a/wide_test.go:4: comment ends in column 121",
		"a/wide_test.go:5: comment ends in column 124",
		"a/wide_test.go:6: comment ends in column 130",
	)
}
