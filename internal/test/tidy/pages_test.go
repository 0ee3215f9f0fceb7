package tidy

import "testing"

func TestLinks(t *testing.T) {
	want(
		t, Links(tree(t, map[string]string{
			"README.md":       "[a](docs/a.md), [its end](docs/a.md#the-end-at-last),\n[none](docs/none.md) [code](LICENSE) [web](https://example.org/x.md)\n## Here\n[here](#here)",
			"docs/a.md":       "# A page\n\n```\n# No heading\n```\n## The `end`, at last\n[up](../README.md#there)\n[code](#no-heading)\n",
			"LICENSE":         "",
			"x/testdata/b.md": "[none](none.md)",
		})),
		"README.md:2: there is no file docs/none.md",
		"docs/a.md:7: there is no heading ../README.md#there",
		"docs/a.md:8: there is no heading #no-heading",
	)
}

func TestLinksToOtherFiles(t *testing.T) {
	want(
		t, Links(tree(t, map[string]string{
			"docs/images/a.png": "",
			"docs/a.md": "![a](images/a.png) [all](images/) [top](..) [line](../go.mod#L1) `f[i](x)`\n```\ng[T](y)\n```\n" +
				"![b](images/b.png \"title\")\n[`charts`](charts/)\n<img src=\"images/a.png\"> <source srcset=\"dark.png\">\n[out](../..)",
		})),
		"docs/a.md:5: there is no file images/b.png",
		"docs/a.md:6: there is no file charts/",
		"docs/a.md:7: there is no file dark.png",
		"docs/a.md:8: there is no file ../..",
	)
}

func TestIndex(t *testing.T) {
	want(
		t, Index(tree(t, map[string]string{
			IndexPage:         "[a](a.md), [b](howto/b.md#steps), [all](howto), [rules](internals/packages.md), `[c](c.md)`",
			"CHANGELOG.md":    "",
			"docs/a.md":       "[c](c.md)",
			"docs/c.md":       "",
			"docs/howto/a.md": "",
			"docs/howto/b.md": "",
			"docs/run.json":   "",
		})),
		IndexPage+": there is no link to docs/c.md",
		IndexPage+": there is no link to docs/howto/a.md",
	)
}

func TestQuotedErrors(t *testing.T) {
	source := map[string]string{
		"a.go":      "package a\n\nconst a = \"it failed, since all is lost\"\n",
		"a_test.go": "package a\n\nconst b = \"it never failed\"\n",
		TroubleshootPage: "| error | cause |\n|---|---|\n| `it failed ... all is lost`, `it never failed` | `no matter` |\n\n" +
			"| line | what to do |\n|---|---|\n| `since` | nothing |\n",
	}
	want(
		t, QuotedErrors(tree(t, source)),
		TroubleshootPage+": no source contains it never failed",
		TroubleshootPage+": no table begins with `cached` says",
	)
}
