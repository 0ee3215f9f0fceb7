package tidy

import (
	"path"
	"regexp"
	"strings"
)

// OperationsPage has the tables of errors that QuotedErrors checks.
const OperationsPage = "docs/operations.md"

// errorHeads identifies the error tables by the headings of their first columns.
var errorHeads = []string{"error", "`cached` says", "line"}

var (
	fenced  = regexp.MustCompile("(?ms)^```.*?^```$")
	linked  = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	// notInAnchor matches the characters that are dropped from a heading to form its anchor.
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// Links checks that links between Markdown pages point to existing pages and headings.
func Links(t *Tree) (problems []Problem) {
	for _, f := range t.Text {
		if path.Ext(f.Path) != ".md" || strings.Contains(f.Path, "testdata/") {
			continue
		}
		for _, at := range linked.FindAllStringSubmatchIndex(f.Body, -1) {
			link := f.Body[at[2]:at[3]]
			to, anchor, _ := strings.Cut(link, "#")
			if strings.Contains(to, ":") || to != "" && path.Ext(to) != ".md" {
				continue // an external link, or not Markdown
			}
			page := f.Path
			if to != "" {
				page = path.Join(path.Dir(f.Path), to)
			}
			line := 1 + strings.Count(f.Body[:at[0]], "\n")
			switch body := t.textOf(page); {
			case body == "":
				problems = append(problems, Problem{f.Path, line, "there is no page " + link})
			case anchor != "" && !hasAnchor(body, anchor):
				problems = append(problems, Problem{f.Path, line, "there is no heading " + link})
			}
		}
	}
	return problems
}

func hasAnchor(page, anchor string) bool {
	for _, m := range heading.FindAllStringSubmatch(fenced.ReplaceAllString(page, ""), -1) {
		if strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimSpace(m[1])), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// QuotedErrors checks that the errors quoted on OperationsPage occur in the source, because operators search the page
// for them. " ... " stands for omitted text.
func QuotedErrors(t *Tree) (problems []Problem) {
	page := t.textOf(OperationsPage)
	for _, head := range errorHeads {
		rows := readTable(page, head)
		if len(rows) == 0 {
			problems = append(problems, Problem{OperationsPage, 0, "no table begins with " + head})
		}
		for name := range rows {
			for part := range strings.SplitSeq(name, " ... ") {
				if !t.contains(part) {
					problems = append(problems, Problem{OperationsPage, 0, "no source contains " + part})
				}
			}
		}
	}
	return problems
}

// contains reports whether text occurs in the non-test source.
func (t *Tree) contains(text string) bool {
	for _, f := range t.Go {
		if !f.Test && strings.Contains(f.Body, text) {
			return true
		}
	}
	return false
}
