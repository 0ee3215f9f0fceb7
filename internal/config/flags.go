package config

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/cgroup"
)

// Parse reads and validates the settings from args (without the program name), the environment and the config file. For
// --help and --version it prints to stdout and sets done. An error is a one-line usage error.
func Parse(args []string, description, version string, stdout io.Writer) (c Config, done bool, err error) {
	if flag := helpFlag(args); flag != "" {
		return Config{}, true, printHelp(flag, description, version, stdout)
	}
	env, err := readEnv()
	if err != nil {
		return Config{}, false, err
	}
	if c, err = load(args, env, os.Stdin); err == nil {
		c.readForeignVariables(os.Getenv)
	}
	return c, false, err
}

// FromValues is Parse for an embedded node: it takes the flags by name, and ignores the environment.
func FromValues(values map[string]string) (Config, error) {
	var args []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if byName()[name] == nil {
			return Config{}, fmt.Errorf("unknown setting %q", printable(name))
		}
		args = append(args, "--"+name+"="+values[name])
	}
	return load(args, environment{}, nil)
}

// load returns the validated settings of all sources. It reads stdin only if args ask for that.
func load(args []string, env environment, stdin io.Reader) (Config, error) {
	given, err := readSources(args, env, stdin)
	if err != nil {
		return Config{}, HideValues(err, args)
	}
	c := Default()
	for _, s := range settings() {
		if text, ok := given.text(s.name); ok {
			v, err := s.parse(s.fieldOf(&c), text) // the built-in default completes a partial value
			if err != nil {
				return Config{}, fmt.Errorf("--%s: %w", s.name, err)
			}
			s.fieldOf(&c).Set(v)
		}
	}
	c.markDefaulted(given.defaults)
	if err := c.resolve(given); err != nil {
		return Config{}, err
	}
	names := slices.Collect(maps.Keys(given.values))
	if err := c.resolveSentinel(names); err != nil {
		return Config{}, err
	}
	maxMemory, _ := given.text("maxmemory")
	databases, _ := given.text("databases")
	c.Notes = slices.Concat(given.notes, c.Notes, c.omissionNotes(given), c.protectedModeNotes(given),
		c.noEffectNotes(given.values), percentNotes(cgroup.Current().Memory, maxMemory))
	c.noteDatabases(databases)
	c.GivenLimits = givenLimits(append(names, c.Defaulted...))
	c.HTTPDisabled = c.HTTPPort == 0 && slices.Contains(names, "http-port")
	c.NoAppendOnly = c.AppendOnly != Yes && slices.Contains(names, "appendonly")
	c.NoPassword = c.RequirePass == "" && given.clearsPassword
	c.ReadStdin, c.Renames = given.stdin, renamesIn(given.values[renameLine])
	c.resolveSave(names, given.values)
	return c, nil
}

// resolve completes the settings that depend on others or on the machine, and validates the result.
func (c *Config) resolve(given *sources) error {
	c.resolveBind()
	if err := c.readSecrets(); err != nil {
		return err
	}
	if given.defaultUserIsFlag || c.IsDefaulted("requirepass") || c.IsDefaulted("requirepass-file") {
		given.filePassword = c.RequirePass // no source outranks a flag, and a default outranks no user line
	}
	if err := cmp.Or(c.resolveUsers(given.values[userLine], given.filePassword), c.checkSocketGroup(given.values["unixsocketgroup"])); err != nil {
		return err
	}
	if err := c.resolveSocketOnly(); err != nil {
		return err
	}
	c.resolveDBFilename(given)
	return c.Check()
}

// sources is the result of merging the flags, the environment and the config file.
type sources struct {
	environment // with the values and notes of all sources, and only the defaults that apply

	stdin             bool
	isRedisFile       bool // there is a config file, and it may have been written for Redis
	defaultUserIsFlag bool
	filePassword      string // the requirepass of the file, even if something overrides it
	// clearsPassword means that a flag or the file has an empty requirepass. An empty variable says no such thing,
	// because Compose and shells turn an unset variable into one.
	clearsPassword bool
}

// readSources reads the arguments, and the config file that they or the environment name.
func readSources(args []string, env environment, stdin io.Reader) (*sources, error) {
	flags, err := readArgs(args)
	if err != nil {
		return nil, err
	}
	path, _ := firstValue(configFlag, flags.values, env.values, env.defaults)
	if !flags.stdin {
		stdin = nil
	}
	file, err := readConfig(path, stdin)
	if err != nil {
		return nil, err
	}
	r := &sources{stdin: flags.stdin, defaultUserIsFlag: strings.Contains("\n"+flags.values[userLine], "\nuser default ")}
	r.values, r.notes = make(map[string]string), slices.Concat(env.notes, file.notes, flags.notes)
	for _, values := range []map[string]string{file.values, env.values, flags.values} {
		maps.Copy(r.values, values)
	}
	for _, name := range listDirectives {
		if file.values[name] != "" && flags.values[name] != "" {
			r.values[name] = file.values[name] + "\n" + flags.values[name]
		}
	}
	r.isRedisFile = (path != "" || flags.stdin) && !isOwnFile(file.values)
	r.defaults = applicableDefaults(env.defaults, slices.Collect(maps.Keys(r.values)))
	r.filePassword = file.values["requirepass"]
	password, named := firstValue("requirepass", flags.values, file.values)
	r.clearsPassword = named && password == ""
	return r, nil
}

// text returns the text that sets the named setting, if there is one.
func (r *sources) text(name string) (string, bool) { return firstValue(name, r.values, r.defaults) }

// firstValue returns the named value from the first source that has it.
func firstValue(name string, ranked ...map[string]string) (text string, ok bool) {
	for _, values := range ranked {
		if text, ok = values[name]; ok {
			break
		}
	}
	return text, ok
}
