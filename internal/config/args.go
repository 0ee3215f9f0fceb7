package config

import (
	"slices"
	"strings"
)

// joinArgs normalizes each setting in args to a single --NAME=VALUE under its canonical name, so that values may start
// with "-". Repeats are merged by combine. As in redis-server, a leading *.conf names the config file. Other arguments
// are left unchanged.
func joinArgs(args []string) (out []string) {
	if len(args) > 0 && strings.HasSuffix(args[0], ".conf") && args[0][0] != '-' {
		args = slices.Concat([]string{"--config", args[0]}, args[1:])
	}
	at := make(map[string]int)
	values := make(map[string]string)
	for len(args) > 0 && args[0] != "--" {
		s, value, consumed := parseOption(args)
		if s == nil {
			out, args = append(out, args[0]), args[1:]
			continue
		}
		args = args[consumed:]
		if _, again := at[s.name]; again {
			value = s.combine(values[s.name], value, true)
		} else {
			at[s.name] = len(out)
			out = append(out, "")
		}
		values[s.name] = value
		out[at[s.name]] = "--" + s.name + "=" + value
	}
	return append(out, args...)
}

// SplitSettings separates the flags in args that are settings, except those named in keep, from the other arguments.
func SplitSettings(args []string, keep ...string) (flags, rest []string) {
	for len(args) > 0 {
		s, _, consumed := parseOption(args)
		if s == nil || slices.Contains(keep, s.name) {
			rest = append(rest, args[:consumed]...)
		} else {
			flags = append(flags, args[:consumed]...)
		}
		args = args[consumed:]
	}
	return flags, rest
}

// parseOption parses the setting at the start of args. s is nil if args[0] is not a setting or lacks a value.
func parseOption(args []string) (s *setting, value string, consumed int) {
	name, value, joined := strings.Cut(args[0], "=")
	s = flagSetting(name)
	switch {
	case s == nil || joined:
		return s, value, 1
	case !hasValue(args):
		return nil, "", 1
	}
	consumed = 2
	if _, size := s.fieldOf(defaults()).Interface().(Size); size && len(args) > 2 && sizeUnits[strings.ToLower(args[2])] > 1 {
		consumed++ // "256 MB" is invalid, but should get the error that shows how to write a size
	}
	for s.words && consumed < len(args) && !strings.HasPrefix(args[consumed], "--") {
		consumed++
	}
	return s, strings.Join(args[1:consumed], " "), consumed
}

// flagSetting returns the setting for a flag such as --port, or nil.
func flagSetting(flag string) *setting {
	name, ok := strings.CutPrefix(flag, "--")
	if !ok {
		return nil
	}
	return byName()[name]
}

// hasValue reports whether the flag args[0] is followed by a value, as opposed to another setting's flag.
func hasValue(args []string) bool {
	if len(args) < 2 || args[1] == "--" {
		return false
	}
	next, _, _ := strings.Cut(args[1], "=")
	return flagSetting(next) == nil
}

// combine merges two values of a repeated setting. As in Redis, the last wins, but lists accumulate. bind accumulates
// only as a flag: in a redis.conf, its last line wins.
func (s *setting) combine(had, value string, flags bool) string {
	switch s.name {
	case "client-output-buffer-limit", "join":
	case "bind":
		if !flags {
			return value
		}
	case "save":
		if value == "" {
			return ""
		}
	default:
		return value
	}
	return strings.TrimSpace(had + " " + value)
}
