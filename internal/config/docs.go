package config

import (
	_ "embed"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

// docsPage is the text of the page, with a {{NAME}} for each generated part.
//
//go:embed settings.md.tmpl
var docsPage string

const docsColumns = "\n| setting | default | values | CONFIG SET | description |\n|---|---|---|---|---|\n"

// GenerateDocs writes docs/reference/settings.md: every setting by group, in the order of the help.
func GenerateDocs(w io.Writer) error {
	var tables, fixed, ignored strings.Builder
	t := reflect.TypeFor[Config]()
	for _, g := range groups {
		fmt.Fprintf(&tables, "\n## %s\n%s", strings.TrimSuffix(g.Title, ":"), docsColumns)
		for _, s := range settings() {
			if f := t.FieldByIndex(s.field); f.Tag.Get("group") == g.Key && s.noEffectReason == "" {
				writeDocsRow(&tables, s, &f)
			}
		}
	}
	for _, s := range settings() {
		if s.only != nil {
			fmt.Fprintf(&fixed, "| `%s` | %s | %s |\n", s.name, code(*s.only), sentence(s.onlyWhy))
		}
	}
	var row []string
	for i, s := range settings() {
		if s.noEffectReason == "" {
			continue
		}
		name := code(s.name)
		if s.instead != "" {
			name += " (see " + code(s.instead) + ")"
		}
		row = append(row, name)
		// i+1 is in range, because the last settings have an effect
		if settings()[i+1].noEffectReason != s.noEffectReason {
			fmt.Fprintf(&ignored, "| %s | %s |\n", s.noEffectReason, strings.Join(row, ", "))
			row = nil
		}
	}
	_, err := strings.NewReplacer(
		"{{settings}}\n", tables.String(), "{{fixed}}\n", fixed.String(), "{{ignored}}\n", ignored.String(), "{{newer}}", code(newerIgnored...),
	).WriteString(w, docsPage)
	return err
}

func writeDocsRow(b io.Writer, s *setting, f *reflect.StructField) {
	deflt := s.defaultValue
	if s.seconds && deflt != "0" {
		deflt += "s"
	}
	changes := "one node"
	switch {
	case s.immutable || s.atStart:
		changes = "no"
	case s.clusterWide:
		changes = "all nodes"
	case s.shared || s.name == ReplicasSetting:
		changes = "shared"
	}
	meaning := sentence(f.Tag.Get("help"))
	if s.alias != "" {
		meaning += " Alias: " + code(s.alias) + "."
	}
	cell := func(text string) string { return strings.ReplaceAll(text, "|", `\|`) }
	fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", s.name, code(deflt), cell(s.values(f)), changes, cell(meaning))
}

// values describes the values that the setting accepts.
func (s *setting) values(f *reflect.StructField) string {
	lo, hi, ranged := strings.Cut(f.Tag.Get("range"), " ")
	switch {
	case s.enum != nil:
		return code(s.enum...)
	case f.Type == reflect.TypeFor[YesNo]():
		return code("yes", "no")
	case ranged && s.seconds:
		return lo + " to " + hi + " seconds"
	case ranged && s.max == math.MaxInt64:
		return lo + " or more"
	case ranged:
		return lo + " to " + hi
	case s.percent:
		return "a size, or 1% to 100%"
	case f.Type == reflect.TypeFor[Size]():
		return "a size"
	case f.Type.Kind() == reflect.Int:
		return "0 or more"
	}
	return code(f.Tag.Get("placeholder"))
}

// code formats words as a list of Markdown code spans.
func code(words ...string) string {
	if len(words) == 1 && words[0] == "" {
		return ""
	}
	return "`" + strings.Join(words, "`, `") + "`"
}

// sentence capitalizes text and ends it with a period.
func sentence(text string) string {
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}
