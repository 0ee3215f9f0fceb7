package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
)

// As in redis-server, each flag with its values is a line of a config file. This file only finds where those lines
// begin and end; parseWords interprets them.

const (
	endOfFlags = "--"
	stdinArg   = "-"
	configFlag = "config"
)

var errNoValue = errors.New("needs a value")

// option is a flag with its values, or a single argument that is no such flag.
type option struct {
	name     string // canonical name of the setting or directive, or ""
	values   []word
	err      error // why the values are unusable
	from, to int   // the option is args[from:to]
}

// scanArgs splits a command line into options.
func scanArgs(args []string) (options []option) {
	ended := false
	for i := 0; i < len(args); {
		o := option{to: 1}
		if ended = ended || args[i] == endOfFlags; !ended {
			o = scanOption(args[i:])
		}
		o.from, o.to = i, i+o.to
		options, i = append(options, o), o.to
	}
	return options
}

// cutFlag splits an argument such as --name, --name=value or "--name value". rest begins with the separator.
func cutFlag(arg string) (flag, rest string) {
	if i := strings.IndexAny(arg, "="+blanks); i >= 0 {
		return arg[:i], arg[i:]
	}
	return arg, ""
}

// flagName returns the canonical name of the setting or directive that arg begins with, or "".
func flagName(arg string) string {
	flag, _ := cutFlag(arg)
	if name, ok := strings.CutPrefix(flag, "-"); ok {
		return directiveName(strings.TrimPrefix(name, "-"))
	}
	return ""
}

// scanOption reads the option at the start of args.
func scanOption(args []string) option {
	o := option{name: flagName(args[0]), to: 1}
	flag, rest := cutFlag(args[0])
	if name, dashes := strings.CutPrefix(flag, "--"); o.name == "" && dashes && isModuleSetting(name) {
		o.name = name
	}
	if o.name == "" {
		return o
	}
	if value, joined := strings.CutPrefix(rest, "="); joined {
		o.values = []word{{value, true}}
		return o
	}
	take := func() {
		o.values = append(o.values, word{args[o.to], true})
		o.to++
	}
	s := lookup(o.name)
	several := s == nil && o.name != include || s != nil && s.words
	if o.values, o.err = splitWords(rest); len(o.values) > 1 && !several {
		o.err = errors.New("takes one value: quote a value that has spaces, and give each flag an argument of its own")
	} else if several && slices.ContainsFunc(o.values, func(w word) bool { return !w.quoted && isFlag(w.text) }) {
		o.err = errors.New("give each flag an argument of its own")
	}
	if strings.Trim(rest, blanks) == "" {
		switch {
		case o.name == "save" && !continuesValue(args[1:]): // a shell has dropped the empty string
			o.values = []word{{"", true}}
		case refusedDirectives[o.name] != "": // the refusal says more than a missing value would
			o.values = []word{{"", true}}
		case !hasValue(args, rest == "" && s != nil && s.secret):
			o.err = errNoValue
			return o
		default:
			take()
		}
	}
	if s != nil && s.isSize() && o.to < len(args) && sizeUnits[strings.ToLower(args[o.to])] > 1 {
		take() // "256 MB" is invalid, but should get the error that shows how to write a size
	}
	for several && continuesValue(args[o.to:]) {
		take()
	}
	return o
}

// hasValue reports whether the flag args[0] is followed by a value. That may begin with dashes, unless it is a flag.
// A secret may be any text but the exact flag of a setting.
func hasValue(args []string, secret bool) bool {
	if len(args) < 2 || args[1] == endOfFlags {
		return false
	}
	flag, _, _ := strings.Cut(args[1], "=")
	return !isFlag(args[1]) || secret && byName()[flag[len("--"):]] == nil
}

// isFlag reports whether arg begins with two dashes and the name of a setting or directive.
func isFlag(arg string) bool { return strings.HasPrefix(arg, "--") && flagName(arg) != "" }

// continuesValue reports whether args begins with a further word of a value, such as the ACL rule -config.
func continuesValue(args []string) bool {
	return len(args) > 0 && !strings.HasPrefix(args[0], "--") && !slices.Equal(args, []string{stdinArg})
}

// SplitSettings separates the flags in args that are settings, except those named in keep, from the other arguments.
func SplitSettings(args []string, keep ...string) (flags, rest []string) {
	for _, o := range scanArgs(args) {
		if len(o.values) == 0 || slices.Contains(keep, o.name) {
			rest = append(rest, args[o.from:o.to]...)
		} else {
			flags = append(flags, args[o.from:o.to]...)
		}
	}
	return flags, rest
}

// commandLine is what the arguments of a node say.
type commandLine struct {
	fileReader      // the settings of the flags, and of the files that they include
	stdin      bool // standard input has further lines of the config file
}

// readArgs interprets the arguments. As in redis-server, the first may name the config file, and the first or last may
// be "-".
func readArgs(args []string) (*commandLine, error) {
	if len(args) > maxFileLines {
		return nil, fmt.Errorf("a command line may have at most %d arguments", maxFileLines)
	}
	cl := &commandLine{fileReader: fileReader{values: make(map[string]string)}}
	options := scanArgs(args)
	last := make(map[string]int)
	for i, o := range options {
		last[o.name] = i
	}
	for i, o := range options {
		var err error
		switch arg := args[o.from]; {
		case o.err != nil:
			err = fmt.Errorf("--%s: %w", o.name, o.err)
		case o.name != "":
			if s := lookup(o.name); s == nil || s.accumulates(true) || last[o.name] == i {
				err = cl.addFlag(o)
			}
		case arg == endOfFlags:
		case arg == stdinArg && (i == 0 || i == len(options)-1):
			cl.stdin = true
		case i == 0 && namesFile(arg):
			cl.values[configFlag] = arg
		default:
			err = unknownArgument(arg)
		}
		if err != nil {
			return nil, err
		}
	}
	return cl, cl.err()
}

// addFlag adds the line that a flag stands for.
func (cl *commandLine) addFlag(o option) error {
	values := slices.Clone(o.values)
	end := &values[len(values)-1]
	if text := CutLineEnd(end.text); text != "" {
		end.text = text
	} else if end.text != "" && len(values) == 1 {
		return fmt.Errorf("--%s: %w", o.name, errEmptyLine)
	}
	if slices.Contains(listDirectives, o.name) && len(values) == 1 { // as in --user='NAME RULES'
		var err error
		if values, err = splitWords(end.text); err != nil || len(values) == 0 {
			return fmt.Errorf("--%s: %w", o.name, cmp.Or(err, errNoValue))
		}
	}
	l, warning, err := parseWords(append([]word{{text: o.name}}, values...), lineContext{flag: true})
	if err != nil {
		return fmt.Errorf("--%w", err)
	}
	if warning != "" {
		cl.notes = append(cl.notes, Note{slog.LevelWarn, "--" + warning})
	}
	if l.Name != include {
		cl.add(l, true)
	} else if err := cl.include(l.Value, "", 0); err != nil {
		return fmt.Errorf("--include: %w", err)
	}
	return nil
}

// namesFile reports whether a first argument is meant as a config file, rather than as a misspelled command.
func namesFile(arg string) bool {
	if strings.HasPrefix(arg, "-") {
		return false
	}
	_, err := os.Lstat(arg)
	return err == nil || strings.HasSuffix(arg, ".conf") || strings.Contains(arg, "/") && !strings.ContainsAny(arg, "=@"+blanks)
}

// unknownArgument returns the error for an argument that is neither a flag nor a value. See also HideValues.
func unknownArgument(arg string) error {
	flag, _ := cutFlag(arg)
	name := strings.TrimLeft(flag, "-")
	if name == "" || name == flag || flagName(arg) != "" {
		if at := passwordRule.FindStringIndex(arg); at != nil {
			arg = arg[:at[1]] + "..."
		}
		return errors.New("unexpected argument " + printable(arg))
	}
	near := suggestNames(name)
	if len(near) == 0 {
		return errors.New("unknown flag " + printable(flag))
	}
	return fmt.Errorf(`unknown flag %s, did you mean "--%s"?`, printable(flag), strings.Join(near, `" or "--`))
}
