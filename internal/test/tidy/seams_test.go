package tidy

import "testing"

func TestSeams(t *testing.T) {
	want(t, Seams(tree(t, map[string]string{
		"a/a.go":        "var Limit, hooks, _ = 1, []struct{ f func() }{}, 0",
		"a/fortests.go": "",
		"a/bad_test.go": "func f() {\nLimit = 2\nhooks[0].f = nil\nLimit++\n}",
		"a/ok_test.go":  "var own int\nfunc g(hooks int) { Limit := Limit; Limit, hooks, own, _ = 1, 2, 3, 4 }",
		"b/b_test.go":   "import x \"app/a\"\nfunc f() { x.Limit = 2 }\nfunc g(x struct{ Limit int }) { x.Limit = 2 }",
	})),
		"a/fortests.go: pass what tests need",
		"a/bad_test.go:5: a test assigns to the package variable Limit",
		"a/bad_test.go:6: a test assigns to the package variable hooks",
		"a/bad_test.go:7: a test assigns to the package variable Limit",
		"b/b_test.go:5: a test assigns to the package variable Limit",
	)
}
