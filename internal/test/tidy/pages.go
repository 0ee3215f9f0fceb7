package tidy

import (
	"path"
	"regexp"
	"strings"
)

// TroubleshootPage has the tables of errors that QuotedErrors checks.
const TroubleshootPage = "docs/troubleshoot.md"

// IndexPage lists the pages of the manual.
const IndexPage = "docs/README.md"

// errorHeads identifies the error tables by the headings of their first columns.
var errorHeads = []string{"error", "`cached` says", "line"}

var (
	fenced = regexp.MustCompile("(?ms)^```.*?^```$")
	code   = regexp.MustCompile(fenced.String() + "|`[^`\n]*`")
	// linked matches the target of a Markdown link or image, or of an HTML attribute.
	linked  = regexp.MustCompile(`(?:\]\(|\s(?:src|srcset|href)=")([^)"\s]+)`)
	heading = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	// notInAnchor matches the characters that are dropped from a heading to form its anchor.
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
)

// Links checks that the relative links and images of Markdown pages point to existing files, directories and headings.
func Links(t *Tree) (problems []Problem) {
	for _, f := range t.Text {
		if path.Ext(f.Path) != ".md" || strings.Contains(f.Path, "testdata/") {
			continue
		}
		// Code such as f[i](x) is not a link. Its newlines stay, to keep the line numbers.
		prose := code.ReplaceAllStringFunc(f.Body, func(s string) string { return strings.Repeat("\n", strings.Count(s, "\n")) })
		for _, at := range linked.FindAllStringSubmatchIndex(prose, -1) {
			link := prose[at[2]:at[3]]
			to, anchor, _ := strings.Cut(link, "#")
			if strings.Contains(to, ":") {
				continue // an external link
			}
			target := f.Path
			if to != "" {
				target = path.Join(path.Dir(f.Path), to)
			}
			line := 1 + strings.Count(prose[:at[2]], "\n")
			switch {
			case !t.paths[target]:
				problems = append(problems, Problem{f.Path, line, "there is no file " + link})
			case anchor != "" && path.Ext(target) == ".md" && !hasAnchor(t.textOf(target), anchor):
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

// Index checks that IndexPage links to every other page in its directory and below.
func Index(t *Tree) (problems []Problem) {
	dir := path.Dir(IndexPage)
	listed := map[string]bool{IndexPage: true}
	for _, m := range linked.FindAllStringSubmatch(code.ReplaceAllString(t.textOf(IndexPage), ""), -1) {
		to, _, _ := strings.Cut(m[1], "#")
		listed[path.Join(dir, to)] = true
	}
	for _, f := range t.Text {
		if strings.HasPrefix(f.Path, dir+"/") && path.Ext(f.Path) == ".md" && !listed[f.Path] {
			problems = append(problems, Problem{IndexPage, 0, "there is no link to " + f.Path})
		}
	}
	return problems
}

// QuotedErrors checks that the errors quoted on TroubleshootPage occur in the source, because operators search the page
// for them. " ... " stands for omitted text.
func QuotedErrors(t *Tree) (problems []Problem) {
	page := t.textOf(TroubleshootPage)
	for _, head := range errorHeads {
		rows := readTable(page, head)
		if len(rows) == 0 {
			problems = append(problems, Problem{TroubleshootPage, 0, "no table begins with " + head})
		}
		for name := range rows {
			for part := range strings.SplitSeq(name, " ... ") {
				if !t.contains(part) {
					problems = append(problems, Problem{TroubleshootPage, 0, "no source contains " + part})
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
