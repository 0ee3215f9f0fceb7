package config

import (
	"fmt"
	"io"
	"reflect"

	"github.com/alecthomas/kong"
)

// groups lists the help sections in order. Key is the value of the group tag.
var groups = []kong.Group{
	{Key: "net", Title: "Network:"},
	{Key: "cluster", Title: "Cluster:"},
	{Key: "memory", Title: "Memory:"},
	{Key: "persistence", Title: "Persistence:"},
	{Key: "encodings", Title: "Encodings:"},
	{Key: "security", Title: "Security:"},
	{Key: "tls", Title: "TLS:"},
	{Key: "sentinel", Title: "Sentinel:"},
	{Key: "clients", Title: "Clients:"},
	{Key: "latency", Title: "Slow log and latency:"},
	{Key: "process", Title: "Process:"},
}

// helpColumns is the maximum width of the help.
const helpColumns = 110

const versionFlag = "--version"

// helpFlag returns the first flag in args that asks for the help or the version, or "".
func helpFlag(args []string) string {
	for _, o := range scanArgs(args) {
		switch flag, _ := cutFlag(args[o.from]); flag {
		case endOfFlags:
			return ""
		case "-h", "--help":
			return flag
		case "-v", versionFlag:
			return versionFlag
		}
	}
	return ""
}

// printHelp prints what a result of helpFlag asks for. kong only formats the help, and parses no setting.
func printHelp(flag, description, version string, stdout io.Writer) error {
	if flag == versionFlag {
		_, err := fmt.Fprintln(stdout, version)
		return err
	}
	var cli struct {
		Config

		Version bool `name:"version" help:"Show the version."`
	}
	parser, err := kong.New(&cli,
		kong.Name("cached"),
		kong.Description(description),
		kong.ExplicitGroups(groups),
		kong.Writers(stdout, stdout),
		kong.KindMapper(reflect.Array, kong.MapperFunc(func(*kong.DecodeContext, reflect.Value) error { return nil })),
	)
	if err != nil {
		return err
	}
	selectHelp(parser.Model, flag == "-h")
	ctx, err := kong.Trace(parser, nil)
	if err != nil {
		return err
	}
	return kong.DefaultHelpPrinter(kong.HelpOptions{WrapUpperBound: helpColumns, NoAppDescFormat: true, ValueFormatter: flagHelp}, ctx)
}

// selectHelp hides the flags that the help omits. The short help has only the common settings, in one section.
func selectHelp(app *kong.Application, short bool) {
	app.HelpFlag.Help = "Show the common settings (-h) or all settings (--help)."
	for _, f := range app.Flags {
		switch s := lookup(f.Name); {
		case s == nil:
		case short:
			f.Hidden, f.Group = !s.common, nil
		case s.noEffectReason != "" && f.Help == "":
			f.Hidden = true
		}
	}
}

// flagHelp returns a flag's description. kong shows the default after the name only if the flag has no placeholder.
func flagHelp(v *kong.Value) string {
	if v.Tag.PlaceHolder != "" && v.Default != "" {
		return v.Help + " Default: " + v.Default + "."
	}
	return v.Help
}
