package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/ringcache/ringcache/internal/config"
	release "github.com/ringcache/ringcache/internal/version"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

// helpColumns is the maximum width of the help.
const helpColumns = 100

const description = `Inspect and administer a ringcache cluster through any one of its nodes.

    cachectl status                      # connects to 127.0.0.1:7000
    cachectl -a 10.0.0.4:7000 top
    cachectl wait --nodes 3 && run-my-tests

Exit codes: 0 success, 1 failure, 2 usage error.`

// nodeHelp lists the spellings that matchNodes accepts.
const nodeHelp = "HOST:PORT, a port or host that only one node has, or at least 4 characters of a node ID."

type helpCmd struct {
	Command []string `arg:"" optional:"" help:"Command to describe."`
}

func newParser(g *grammar, options ...kong.Option) (*kong.Kong, error) {
	parser, err := kong.New(g, append(options,
		kong.Name("cachectl"),
		kong.Description(description),
		kong.Vars{"version": "cachectl " + cmp.Or(version, release.String()), "node": nodeHelp},
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, FlagsLast: true, NoExpandSubcommands: true, WrapUpperBound: helpColumns, NoAppDescFormat: true}),
		kong.Help(printHelp),
	)...)
	if err != nil {
		return nil, err
	}
	parser.Model.HelpFlag.Help = "Show help."
	for _, f := range parser.Model.Flags {
		f.Group = &kong.Group{Key: "global", Title: "Global flags:"}
	}
	return parser, nil
}

// printHelp also lists the flags of a default subcommand, since they work without its name.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	if cmd := ctx.Selected(); cmd != nil && cmd.DefaultCmd != nil {
		cmd.Flags = slices.Concat(cmd.Flags, cmd.DefaultCmd.Flags)
	}
	return kong.DefaultHelpPrinter(options, ctx)
}

// parse parses the command line. The commands help and version, and an empty line, stand for --help and --version.
func parse(parser *kong.Kong, g *grammar, args []string) (*kong.Context, error) {
	if len(args) == 0 {
		args = []string{"--help"}
	}
	for _, name := range []string{"RINGCACHE_STRICT", "RINGCACHE_TLS"} {
		if os.Getenv(name) == "" { // as Compose passes a variable that is not set; the parser would reject it
			_ = os.Unsetenv(name)
		}
	}
	chosen, err := parser.Parse(args)
	if err != nil || slices.ContainsFunc(chosen.Path, func(p *kong.Path) bool { return p.Flag == parser.Model.HelpFlag }) {
		return chosen, err
	}
	switch chosen.Selected().Name {
	case "help":
		return parser.Parse(append(g.ShowHelp.Command, "--help"))
	case "version":
		return parser.Parse([]string{"--version"})
	}
	return chosen, nil
}

// usageError hides secrets in a parse error, and points to the help of the command concerned.
func usageError(err error, args []string) error {
	if problem, _, _ := strings.Cut(err.Error(), ","); problem == "unknown flag -p" || problem == "unknown flag --port" {
		return errors.New(problem + "; use -a PORT or -a HOST:PORT")
	}
	if problem, _, _ := strings.Cut(err.Error(), ","); problem == "unknown flag -u" || problem == "unknown flag --uri" {
		return errors.New(problem + "; use -a URL")
	}
	if strings.HasPrefix(err.Error(), "unknown flag --source-pass") {
		return errors.New("give the source's password with --source-pass-file or " + sourcePasswordVariable)
	}
	help := "cachectl help"
	if parsed := (*kong.ParseError)(nil); errors.As(err, &parsed) && parsed.Context != nil && parsed.Context.Selected() != nil {
		help += " " + parsed.Context.Selected().Path()
	} else if strings.HasPrefix(err.Error(), "expected one of") {
		err = errors.New("missing command")
	}
	return fmt.Errorf("%s (see `%s`)", config.WithoutURLCredentials(config.HideValues(err, args, passFlag).Error()), help)
}
