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

// Bounds of config files, far over what any need.
const (
	maxFileBytes  = 1 << 20
	maxFileLines  = 10000
	maxFileFaults = 20 // that one message names
)

// Line is one setting of a config file.
type Line struct {
	Number int    // in the file, from 1
	Name   string // of the setting, lower case; or include, user, or one of newerIgnored
	Value  string // its arguments with single blanks between; of a user, the hashes of its passwords
}

// include is the name of a line that has another file read in its place.
const include = "include"

// refused are the lines of a redis.conf that are no settings, and that a node can't do. Each protects something, so the
// node does not start without them.
var refused = map[string]string{
	"rename-command": "commands can't be renamed or removed",
	"sentinel":       "this is no sentinel: nodes watch each other",
}

// ignored are lines of a redis.conf that are no settings, and that a node can do without.
var ignored = map[string]string{
	"loadmodule":               "there are no modules, and their commands are unknown",
	"list-max-ziplist-entries": "",
	"list-max-ziplist-value":   "",
	"lua-replicate-commands":   "",
}

// fileError is the errors of a config file, all of them in one.
type fileError []string

func (f fileError) Error() string {
	if more := len(f) - maxFileFaults; more > 0 {
		return strings.Join(f[:maxFileFaults], "; ") + fmt.Sprintf("; and %d more errors", more)
	}
	return strings.Join(f, "; ")
}

// ParseFile reads a config file: lines of a name and its value as in redis.conf, blank lines, and comments from # at the
// start of a line. An argument may stand in double quotes, with \n \r \t \a \b \xHH \\ \" inside, or in single quotes,
// with \'. The notes warn of lines that may not say what was meant. The error names all wrong lines by their numbers:
// unknown names, bad values, quotes that do not end.
func ParseFile(text string) (lines []Line, notes []Note, err error) {
	var wrong fileError
	number, rewritten := 0, strings.Contains(text, rewriteMarker)
	for row := range strings.Lines(text) {
		number++
		if number > maxFileLines {
			wrong = append(wrong, fmt.Sprintf("line %d: a config file has at most %d lines", number, maxFileLines))
			break
		}
		row = strings.TrimSpace(row)
		if row == "" || row[0] == '#' {
			continue
		}
		l, warning, err := parseLine(row, len(wrong) < maxFileFaults, rewritten)
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("line %d: %s", number, err))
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
	if wrong != nil {
		return lines, notes, wrong
	}
	return lines, notes, nil
}

// parseLine reads a line that is neither blank nor a comment. The Name is empty if the line has no effect. An error about an
// unknown name suggests others if suggest is true: that takes a millisecond, and the file may be none of settings at all.
// rewritten says that the file has a rewriteMarker.
func parseLine(row string, suggest, rewritten bool) (l Line, warning string, err error) {
	if i := strings.IndexFunc(row, unicode.IsSpace); i > 0 { // editors and web pages have blanks of many kinds
		row = row[:i] + " " + strings.TrimSpace(row[i:])
	}
	words, err := splitWords(row)
	if err != nil {
		return l, "", err
	}
	name := strings.ToLower(words[0].text)
	value := joinWords(words[1:])
	name = cmp.Or(newerNames[name], name)
	s := lookup(name)
	switch {
	case name == userLine && len(words) > 1:
		hashes, err := parseUser(words[1:], rewritten)
		return Line{Name: name, Value: strings.Join(hashes, " ")}, "", err
	case s == nil && len(words) > 1 && slices.Contains(newerIgnored, name):
		return Line{Name: name, Value: value}, ignoredWarning(name, value), nil
	case refused[name] != "" && len(words) > 1:
		return l, "", fmt.Errorf("%s: %s", name, refused[name])
	case s == nil && len(words) > 1 && name == include:
		return Line{Name: name, Value: value}, "", nil
	case s == nil:
		if why, ok := ignored[name]; ok && len(words) > 1 {
			if why != "" {
				why = name + ": " + why
			}
			return l, why, nil
		}
		return l, "", unknownLine(words, suggest)
	case s.flagOnly:
		return l, "", fmt.Errorf("%s cannot stand in a config file", s.name)
	case len(words) == 1:
		return l, "", fmt.Errorf("%s has no value", s.name)
	}
	doubt := s.doubt(words[1:], value)
	value, differs := nearestValue(s, value)
	if err := s.check(value); err != nil {
		if doubt != "" {
			return l, "", fmt.Errorf("%s: %w (%s)", s.name, err, doubt)
		}
		return l, "", fmt.Errorf("%s: %w", s.name, err)
	}
	if doubt = cmp.Or(doubt, differs); doubt != "" {
		doubt = s.name + ": " + doubt
	}
	return Line{Name: s.name, Value: value}, doubt, nil
}

func joinWords(words []word) string {
	texts := make([]string, len(words))
	for i, w := range words {
		texts[i] = w.text
	}
	return strings.Join(texts, " ")
}

// doubt says why a value may not be what somebody meant, and how to write what they did mean. It is empty if all is well.
// It shows no secret.
func (s *setting) doubt(words []word, value string) string {
	shown := `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(value) + `"`
	if s.secret {
		shown = `"..."`
	}
	for i, w := range words {
		first, _ := utf8.DecodeRuneInString(w.text)
		switch {
		case w.quoted:
		case i == 0 && len(words) > 1 && (w.text == "=" || w.text == ":"):
			return "the " + w.text + " is part of the value: leave it out between name and value"
		case first == '#' && (i > 0 || len(words) > 1):
			return "# begins a comment only at the start of a line, so this is part of the value: move it to a line of its own, or write " + s.name + " " + shown
		case strings.ContainsRune("“”„‟«‘’‚", first):
			return "typographic quotes are part of the value: write \" instead"
		}
	}
	if i := strings.IndexFunc(value, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }); i >= 0 {
		return "the value has a special blank, as web pages have: type a plain one"
	}
	if !utf8.ValidString(value) {
		return "the value is not in UTF-8, which most clients use: save the file in UTF-8"
	}
	return ""
}

// unknownLine is the error for a line whose name is no setting. It shows the name only if that can be nothing else:
// it may be a secret, from a file that holds nothing else.
func unknownLine(words []word, suggest bool) error {
	name := words[0].text
	if i := strings.IndexAny(name, "=:"); i > 0 && lookup(name[:i]) != nil {
		return fmt.Errorf("write a blank instead of %s between %s and its value", name[i:i+1], strings.ToLower(name[:i]))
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
	if near := nearest(name); len(near) > 0 {
		return fmt.Errorf("unknown setting '%s', did you mean %s?", printable(name), strings.Join(near, " or "))
	}
	return fmt.Errorf("unknown setting '%s'", printable(name))
}
