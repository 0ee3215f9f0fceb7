package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Generous limits on config files.
const (
	maxFileBytes  = 1 << 20
	maxFileLines  = 10000
	maxFileErrors = 20 // errors listed in one message
)

// Line is one setting of a config file.
type Line struct {
	Number int    // line number in the file, from 1
	Name   string // lowercase setting name, "include", "user", "rename-command", or one of newerIgnored
	Value  string // arguments joined by spaces; for "user", a line of an ACL file
}

// include is the directive that inserts another file.
const include = "include"

// listDirectives are those whose lines all apply, in order: first those of the file, and then the flags.
var listDirectives = []string{userLine, renameLine}

// refusedDirectives are unsupported redis.conf lines that would be unsafe to ignore, so they prevent startup.
var refusedDirectives = map[string]string{
	"sentinel": "failover is built in, and any node can answer as a sentinel: see sentinel-port",
}

// ignoredDirectives are unsupported redis.conf lines that are safe to skip, each with an optional warning.
var ignoredDirectives = map[string]string{
	"loadmodule":               "ignored, because modules cannot be loaded: MODULE LIST shows those that are built in",
	"list-max-ziplist-entries": "",
	"list-max-ziplist-value":   "",
	"lua-replicate-commands":   "",
}

// fileError collects all errors in a config file.
type fileError []error

func (f fileError) Error() string {
	var texts []string
	for _, err := range f[:min(len(f), maxFileErrors)] {
		texts = append(texts, err.Error())
	}
	if more := len(f) - maxFileErrors; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more errors", more))
	}
	return strings.Join(texts, "; ")
}

func (f fileError) Unwrap() []error { return f }

// ParseFile parses redis.conf syntax: "name value" lines, blank lines, and whole-line # comments. Double quotes allow
// the escapes \n \r \t \a \b \xHH \\ \", and single quotes allow \'. notes warns of likely mistakes. err lists all
// invalid lines by number.
func ParseFile(text string) (lines []Line, notes []Note, err error) {
	var errs fileError
	number, rewritten := 0, strings.Contains(text, rewriteMarker)
	for row := range strings.Lines(text) {
		number++
		if number > maxFileLines {
			errs = append(errs, fmt.Errorf("line %d: a config file may have at most %d lines", number, maxFileLines))
			break
		}
		row = strings.TrimSpace(row)
		if row == "" || row[0] == '#' {
			continue
		}
		l, warning, err := parseLine(row, lineContext{suggest: len(errs) < maxFileErrors, rewritten: rewritten})
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", number, err))
			continue
		}
		if warning != "" {
			notes = append(notes, Note{slog.LevelWarn, fmt.Sprintf("line %d: %s", number, warning)})
		}
		if l.Name != "" {
			l.Number = number
			lines = append(lines, l)
		}
	}
	if errs != nil {
		return lines, notes, errs
	}
	return lines, notes, nil
}

// lineContext says where a line comes from.
type lineContext struct {
	flag      bool // it is on the command line
	rewritten bool // its file has a rewriteMarker
	suggest   bool // errors may have spelling suggestions, which take a millisecond each
}

// directiveName returns the canonical form of a name that may begin a line, or "".
func directiveName(name string) string {
	name = strings.ToLower(name)
	if s := lookup(cmp.Or(newerNames[name], name)); s != nil {
		return s.name
	}
	_, ignored := ignoredDirectives[name]
	if ignored || refusedDirectives[name] != "" || slices.Contains(newerIgnored, name) {
		return name
	}
	if name == include || slices.Contains(listDirectives, name) {
		return name
	}
	return ""
}

// parseLine parses a line of a file that is neither blank nor a comment.
func parseLine(row string, in lineContext) (l Line, warning string, err error) {
	if i := strings.IndexFunc(row, unicode.IsSpace); i > 0 { // accept any Unicode space after the name
		row = row[:i] + " " + strings.TrimSpace(row[i:])
	}
	words, err := splitWords(row)
	if err != nil {
		return l, "", err
	}
	return parseWords(words, in)
}

// parseWords interprets a name and its values, from a file or the command line. l.Name is empty if the line has no
// effect.
func parseWords(words []word, in lineContext) (l Line, warning string, err error) {
	name, value := directiveName(words[0].text), joinWords(words[1:])
	s := lookup(name)
	switch why, ignored := ignoredDirectives[name]; {
	case name == "" && len(words) > 1 && isModuleSetting(words[0].text):
		return l, words[0].text + ": ignored, because it is the setting of a module, and modules cannot be loaded", nil
	case name == "":
		return l, "", unknownLine(words, in.suggest)
	case len(words) == 1 && name != "save": // as in Redis, a bare save removes the rules
		return l, "", fmt.Errorf("%s has no value", name)
	case name == userLine:
		line, err := parseUser(words[1:], in.rewritten)
		return Line{Name: name, Value: line}, "", err
	case name == renameLine:
		line, err := parseRename(words[1:])
		return Line{Name: name, Value: line}, "", err
	case refusedDirectives[name] != "":
		return l, "", fmt.Errorf("%s: %s", name, refusedDirectives[name])
	case ignored && why != "":
		return l, name + ": " + why, nil
	case ignored:
		return l, "", nil
	case s == nil:
		return Line{Name: name, Value: value}, "", nil
	case s.flagOnly && !in.flag:
		return l, "", fmt.Errorf("%s is not allowed in a config file", name)
	case s.hostname && !in.flag && s.check(value) != nil: // files of versions before 0.3.0 could have any text
		return Line{Name: name}, name + ": ignored: " + s.check(value).Error(), nil //nolint:nilerr // the error becomes a warning
	}
	hint := s.lintValue(words[1:], value)
	value, differs := nearestValue(s, value)
	if err := s.check(value); err != nil {
		if hint != "" {
			return l, "", fmt.Errorf("%s: %w (%s)", s.name, err, hint)
		}
		return l, "", fmt.Errorf("%s: %w", s.name, err)
	}
	if hint = cmp.Or(hint, differs); hint != "" {
		hint = s.name + ": " + hint
	}
	return Line{Name: s.name, Value: value}, hint, nil
}

func joinWords(words []word) string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = w.text
	}
	return strings.Join(texts, " ")
}

// lintValue describes a likely mistake in a value and how to fix it, or returns "". It never reveals a secret.
func (s *setting) lintValue(words []word, value string) string {
	shown := `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"`
	if s.secret {
		shown = `"..."`
	}
	for i, w := range words {
		first, _ := utf8.DecodeRuneInString(w.text)
		switch {
		case w.quoted:
		case i == 0 && len(words) > 1 && (w.text == "=" || w.text == ":"):
			return "the " + w.text + " is part of the value: separate the name and the value with only a space"
		case first == '#' && (i > 0 || len(words) > 1):
			return "# begins a comment only at the start of a line, so this is part of the value: move it to a line of its own, or write " + s.name + " " + shown
		case strings.ContainsRune("“”„‟«‘’‚", first):
			return "typographic quotes are part of the value: write \" instead"
		}
	}
	if i := strings.IndexFunc(value, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }); i >= 0 {
		return "the value contains a non-ASCII space, perhaps copied from a web page: type a plain space"
	}
	if !utf8.ValidString(value) {
		return "the value is not in UTF-8, which most clients use: save the file in UTF-8"
	}
	return ""
}

// unknownLine returns the error for an unknown setting. It quotes the name only if it looks like one, since the file
// may be a password file given by mistake.
func unknownLine(words []word, suggest bool) error {
	name := words[0].text
	if i := strings.IndexAny(name, "=:"); i > 0 && lookup(name[:i]) != nil {
		return fmt.Errorf("use a space instead of %s between %s and its value", name[i:i+1], strings.ToLower(name[:i]))
	}
	if strings.HasPrefix(name, ";") || strings.HasPrefix(name, "//") {
		return errors.New("unknown setting (a comment begins with #)")
	}
	if len(words) == 1 || strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz-_") != "" {
		return errors.New("unknown setting")
	}
	if !suggest {
		return errors.New("unknown setting")
	}
	if near := suggestNames(name); len(near) > 0 {
		return fmt.Errorf("unknown setting '%s', did you mean %s?", printable(name), strings.Join(near, " or "))
	}
	return fmt.Errorf("unknown setting '%s'", printable(name))
}
