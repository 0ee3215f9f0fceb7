package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

func model(t *testing.T) *kong.Application {
	t.Helper()
	parser, err := newParser(&grammar{})
	if err != nil {
		t.Fatal(err)
	}
	return parser.Model
}

func TestHelpCommands(t *testing.T) {
	for args, same := range map[string]string{
		"": "-h", "help": "-h", "help drain": "drain -h", "help rebalance status": "rebalance status -h", "help help": "help -h", "version": "--version",
	} {
		if got := call(t, false, strings.Fields(args)...); got != call(t, false, strings.Fields(same)...) || !strings.HasSuffix(got, "stderr\n--- exit 0\n") {
			t.Errorf("%q differs from %q:\n%s", args, same, got)
		}
	}
	if got := call(t, false, "help", "drian"); !strings.Contains(got, `did you mean "drain"`) || !strings.HasSuffix(got, "exit 2\n") {
		t.Error(got)
	}
}

func TestDocsAreCurrent(t *testing.T) {
	const file = "../../docs/reference/cachectl.md"
	want := reference(model(t))
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is stale (%v): run go generate ./cmd/cachectl", file, err)
	}
}

// reference renders the grammar as Markdown.
func reference(app *kong.Application) string {
	var b strings.Builder
	fmt.Fprintf(&b, "# cachectl\n\n<!-- Generated from cmd/cachectl by go generate ./cmd/cachectl; do not edit. -->\n\n%s\n", markdown(app.Help))
	b.WriteString("\n| command | description |\n|---|---|\n")
	for _, cmd := range app.Children {
		fmt.Fprintf(&b, "| [`%[1]s`](#%[1]s) | %s |\n", cmd.Name, cmd.Help)
	}
	b.WriteString("\n## Global flags\n")
	writeCommand(&b, app.Node, "##")
	return b.String()
}

// writeCommand writes the arguments and flags of cmd, and a section for each subcommand.
func writeCommand(b *strings.Builder, cmd *kong.Node, heading string) {
	if len(cmd.Positional)+len(cmd.Flags) > 0 {
		b.WriteString("\n| argument | description |\n|---|---|\n")
	}
	row := func(name string, v *kong.Value) {
		text := markdown(v.Help)
		if v.Default != "" {
			text += " Default: `" + v.Default + "`."
		}
		for _, variable := range v.Tag.Envs {
			text += " Environment: `" + variable + "`."
		}
		fmt.Fprintf(b, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), text)
	}
	for _, arg := range cmd.Positional {
		row(arg.Summary(), arg)
	}
	for _, f := range cmd.Flags {
		row(f.String(), f.Value)
	}
	for _, sub := range cmd.Children {
		fmt.Fprintf(b, "\n%s %s\n\n`cachectl %s`\n\n%s\n", heading, sub.Path(), sub.Summary(), markdown(strings.TrimSpace(sub.Help+"\n\n"+sub.Detail)))
		writeCommand(b, sub, heading+"#")
	}
}

var codeInHelp = regexp.MustCompile(`"(cachectl [^"]+)"|(--[a-z][a-z-]*|-o json|\$[A-Z_]+)`)

// markdown marks flags and commands as code, except in indented examples.
func markdown(help string) string {
	lines := strings.Split(help, "\n")
	for i, line := range lines {
		if !strings.HasPrefix(line, " ") {
			lines[i] = codeInHelp.ReplaceAllString(line, "`$1$2`")
		}
	}
	return strings.Join(lines, "\n")
}
