package config

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/ringcache/ringcache/internal/cgroup"
)

// Parse reads and validates the settings from args (without the program name), the environment and the config file. For
// --help and --version it prints to stdout and sets done. An error is a one-line usage error.
func Parse(args []string, description, version string, stdout io.Writer) (c Config, done bool, err error) {
	return parseWith(args, readEnv, description, version, stdout)
}

// FromValues is Parse for an embedded node: it takes the flags by name, and ignores the environment.
func FromValues(values map[string]string) (Config, error) {
	var args []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if flagSetting("--"+name) == nil {
			return Config{}, fmt.Errorf("unknown setting %q", printable(name))
		}
		args = append(args, "--"+name+"="+values[name])
	}
	noEnv := func() (environment, error) { return environment{}, nil }
	c, _, err := parseWith(args, noEnv, "", "", io.Discard)
	return c, err
}

// envReader returns the settings in the environment, by name.
type envReader func() (environment, error)

func parseWith(args []string, env envReader, description, version string, stdout io.Writer) (c Config, done bool, err error) {
	var cli struct {
		Config

		Version kong.VersionFlag `name:"version" help:"Show the version."`
	}
	args = joinArgs(args)
	given, sourceErr := readSources(args, env)
	parser, err := kong.New(&cli,
		kong.Name("cached"),
		kong.Description(description),
		kong.Vars{"version": version},
		kong.ExplicitGroups(groups),
		kong.ConfigureHelp(kong.HelpOptions{WrapUpperBound: helpColumns, NoAppDescFormat: true}),
		kong.ValueFormatter(flagHelp),
		kong.Writers(stdout, stdout),
		kong.Exit(func(int) { done = true }),
		kong.Resolvers(given),
		kong.KindMapper(reflect.Int, mapper), kong.KindMapper(reflect.String, mapper), kong.KindMapper(reflect.Slice, mapper),
		kong.TypeMapper(reflect.TypeFor[Size](), mapper), kong.TypeMapper(reflect.TypeFor[Duration](), mapper),
		kong.TypeMapper(reflect.TypeFor[Grace](), mapper), kong.TypeMapper(reflect.TypeFor[AutoGrace](), mapper),
		kong.TypeMapper(reflect.TypeFor[SizeOrPercent](), mapper),
		kong.TypeMapper(reflect.TypeFor[YesNo](), mapper), kong.TypeMapper(reflect.TypeFor[Perm](), mapper),
		kong.TypeMapper(reflect.TypeFor[OutputLimits](), mapper), kong.TypeMapper(reflect.TypeFor[Events](), mapper),
	)
	if err != nil {
		return Config{}, false, err
	}
	selectHelp(parser.Model, slices.Contains(args, "-h"))
	_, err = parser.Parse(args)
	if done {
		return Config{}, true, nil
	}
	cli.markDefaulted(given.defaults)
	cli.resolveBind()
	if err == nil {
		err = sourceErr
	}
	if err == nil {
		err = cli.readSecrets()
	}
	if err == nil {
		err = cli.resolveUsers(given.values[userLine], given.filePassword)
	}
	if err == nil {
		err = cli.checkSocketGroup(given.values["unixsocketgroup"])
	}
	if err == nil {
		err = cli.resolveSocketOnly()
	}
	if err == nil {
		err = cli.Check()
	}
	if err != nil {
		return Config{}, false, HideValues(err, args)
	}
	cli.Notes = slices.Concat(given.notes, cli.Notes, cli.noEffectNotes(given.names(args)))
	cli.Notes = append(cli.Notes, percentNotes(cgroup.Current().Memory, given.text(args, "maxmemory"))...)
	cli.GivenLimits = givenLimits(append(given.names(args), cli.Defaulted...))
	cli.HTTPDisabled = cli.HTTPPort == 0 && slices.Contains(given.names(args), "http-port")
	cli.NoAppendOnly = cli.AppendOnly != Yes && slices.Contains(given.names(args), "appendonly")
	cli.NoPassword = cli.RequirePass == "" && (given.fileClearsPassword || slices.Contains(flagNames(args), "requirepass"))
	return cli.Config, false, nil
}

// mapper makes kong use setting.parse, so that every source accepts the same values.
var mapper = kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
	token, err := ctx.Scan.PopValue("value")
	if err != nil {
		return errors.New("needs a value")
	}
	given := token.String()
	text := CutLineEnd(given)
	if text == "" && given != "" {
		return errEmptyLine
	}
	s := lookup(ctx.Value.Name)
	if s == nil {
		return fmt.Errorf("unknown setting %s", ctx.Value.Name)
	}
	v, err := s.parse(s.fieldOf(defaults()), text) // the default completes a partial value
	if err != nil {
		return err
	}
	target.Set(v)
	return nil
})

// sources is a kong.Resolver for the environment and the config file.
type sources struct {
	environment // with the file's values and notes, and only the defaults that apply

	filePassword string // the requirepass of the file, even if something overrides it
	// fileClearsPassword means that the file has an empty requirepass. An empty variable says nothing of the kind,
	// because Compose and shells turn an unset variable into one.
	fileClearsPassword bool
}

// readSources reads the environment, and the file that it or the command line names.
func readSources(args []string, env envReader) (*sources, error) {
	e, err := env()
	if err != nil {
		return new(sources), err
	}
	r := &sources{environment: e}
	path, named := e.values["config"]
	if !named {
		path = e.defaults["config"]
	}
	for _, a := range args {
		if given, ok := strings.CutPrefix(a, "--config="); ok {
			path = given
		}
	}
	if path != "" {
		file, more, err := readFile(path)
		if err != nil {
			return new(sources), err
		}
		r.filePassword, named = file["requirepass"]
		r.fileClearsPassword = named && r.filePassword == ""
		maps.Copy(file, e.values)
		r.values, r.notes = file, append(e.notes, more...)
	}
	r.defaults = applicableDefaults(e.defaults, r.names(args))
	if password, ok := r.defaults["requirepass"]; ok {
		r.filePassword = password // it does not outrank the file's user lines
	}
	return r, nil
}

// names returns the settings that were set in any source.
func (r *sources) names(args []string) []string {
	return append(slices.Collect(maps.Keys(r.values)), flagNames(args)...)
}

// flagNames returns the settings that args set.
func flagNames(args []string) (names []string) {
	for _, a := range args {
		name, _, _ := strings.Cut(a, "=")
		if s := flagSetting(name); s != nil {
			names = append(names, s.name)
		}
	}
	return names
}

// Validate is part of kong.Resolver: unknown names have been refused before.
func (r *sources) Validate(*kong.Application) error { return nil }

// Resolve returns the value of a flag that the command line does not have, or nil.
func (r *sources) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	if value, ok := r.values[flag.Name]; ok {
		return value, nil
	}
	if value, ok := r.defaults[flag.Name]; ok {
		return value, nil
	}
	return nil, nil //nolint:nilnil // kong's way to say that this resolver has no value
}
