package tidy

import (
	"fmt"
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

func TestTypeSizes(t *testing.T) {
	numbered := func(format string, n int) (text string) {
		for i := range n {
			text += fmt.Sprintf(format, i)
		}
		return text
	}
	fields := func(n int) string { return "type S struct{ " + numbered("f%d, ", n-1) + "last int }" }
	want(t, TypeSizes(tree(t, map[string]string{
		"a/a.go":                             numbered("func (*Fits) m%[1]d() {}\nfunc (*Big[T]) m%[1]d() {}\n", maxMethods),
		"a/b.go":                             "func (Big[T]) last() {}\n" + fields(maxFields+1),
		"server/internal/dispatch/x/big.go":  fields(maxFields + 1),
		"server/internal/dispatch/y/fits.go": fields(maxFields),
		"server/internal/storage/store/a.go": numbered("func (*Keyspace) m%d() {}\n", maxMethods+1),
	})),
		"server/internal/dispatch/x/big.go:4: 31 fields",
		"a.Big: 101 methods",
	)
}

func TestSiblings(t *testing.T) {
	files := map[string]string{"server/big/group/p/a.go": ""}
	for i := range maxSiblings {
		files[fmt.Sprintf("server/big/p%d/a.go", i)] = ""
		files[fmt.Sprintf("server/fits/p%d/a.go", i)] = ""
	}
	want(t, Siblings(tree(t, files)), "server/big: 13 packages")
}
