package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"

	"github.com/ringcache/ringcache/internal/hostname"
)

// masked is shown instead of a secret. CONFIG SET treats it as "unchanged", so tools can write back what they read.
const masked = "(hidden)"

// notInText are the bytes forbidden in string settings.
const notInText = "\x00\r\n"

// setting describes one field of Config. The package comment explains the tags behind its fields.
type setting struct {
	name           string
	alias          string // older name that is still accepted; from the "older" tag
	field          []int  // reflect index path of the field in Config
	defaultValue   string
	enum           []string
	pattern        *regexp.Regexp // a value must match it, unless nil; from the "shape" tag
	only           *string        // the one accepted value, or nil
	onlyWhy        string
	noEffectReason string // "" if the setting has an effect
	instead        string // the setting to use instead, if any
	warning        string // logged when a setting without effect gets a value other than harmless; from the "tell" tag
	harmless       string // the value with which Redis behaves like a node; from the "like" tag, or the default
	seconds        bool
	clamp          bool
	fixed          bool
	immutable      bool
	atStart        bool
	secret         bool
	flagOnly       bool
	shared         bool
	clusterWide    bool
	unlisted       bool // CONFIG GET patterns do not match it
	words          bool
	hostname       bool
	common         bool
	percent        bool
	min, max       int64 // inclusive bounds, in the unit of CONFIG GET; nanoseconds for durations not in seconds
}

// settings returns all settings, in the order of Config's fields.
var settings = sync.OnceValue(func() (list []*setting) {
	t := reflect.TypeFor[Config]()
	for _, f := range reflect.VisibleFields(t) {
		if f.Anonymous || f.Tag.Get("kong") == "-" {
			continue
		}
		s := newSetting(f)
		if len(f.Index) > 1 {
			s.noEffectReason = t.Field(f.Index[0]).Tag.Get("why")
		}
		list = append(list, s)
	}
	return list
})

// byName returns the settings indexed by lowercase name and alias.
var byName = sync.OnceValue(func() map[string]*setting {
	m := make(map[string]*setting)
	for _, s := range settings() {
		m[s.name] = s
		if s.alias != "" {
			m[s.alias] = s
		}
	}
	return m
})

func lookup(name string) *setting { return byName()[strings.ToLower(name)] }

// newSetting reads a field's tags. It panics on a malformed one: the tags are source, not input.
func newSetting(f reflect.StructField) *setting {
	s := &setting{
		name: f.Tag.Get("name"), alias: f.Tag.Get("older"), field: f.Index, defaultValue: f.Tag.Get("default"), max: math.MaxInt64,
		instead: f.Tag.Get("instead"), warning: f.Tag.Get("tell"),
	}
	s.harmless = cmp.Or(f.Tag.Get("like"), s.defaultValue)
	if s.name == "" {
		panic("config: " + f.Name + " has no name")
	}
	if e := f.Tag.Get("enum"); e != "" {
		s.enum = strings.Split(e, ",")
	}
	if shape := f.Tag.Get("shape"); shape != "" {
		s.pattern = regexp.MustCompile(shape)
	}
	if only, ok := f.Tag.Lookup("only"); ok {
		s.only, s.onlyWhy = &only, f.Tag.Get("only-why")
	}
	s.seconds = f.Tag.Get("unit") == "s"
	for _, word := range strings.FieldsFunc(f.Tag.Get("conf"), func(r rune) bool { return r == ',' }) {
		switch word {
		case "immutable":
			s.immutable = true
		case "start":
			s.atStart = true
		case "secret":
			s.secret = true
		case "fixed":
			s.fixed = true
		case "clamp":
			s.clamp = true
		case "words":
			s.words = true
		case "hostname":
			s.hostname = true
		case "common":
			s.common = true
		case "percent":
			s.percent = true
		case "unlisted":
			s.unlisted = true
		case "shared":
			s.shared = true
		case "clusterwide":
			s.clusterWide = true
		case "flagonly":
			s.flagOnly = true
		default:
			panic("config: " + s.name + ": unknown word in tag conf: " + word)
		}
	}
	if r := f.Tag.Get("range"); r != "" {
		lo, hi, _ := strings.Cut(r, " ")
		s.min, s.max = parseBound(s, f.Type, lo), parseBound(s, f.Type, hi)
	}
	return s
}

// parseBound parses one end of a range tag, in the units of setting.min.
func parseBound(s *setting, t reflect.Type, text string) int64 {
	if t == reflect.TypeFor[Duration]() && !s.seconds {
		d, err := ParseDuration(text)
		if err != nil {
			panic("config: " + s.name + ": range " + text)
		}
		return int64(d)
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	n, err := ParseSize(text)
	if err != nil {
		panic("config: " + s.name + ": range " + text)
	}
	return int64(n)
}

func (s *setting) fieldOf(c *Config) reflect.Value {
	return reflect.ValueOf(c).Elem().FieldByIndex(s.field)
}

func (s *setting) isSize() bool { return s.fieldOf(defaults()).Type() == reflect.TypeFor[Size]() }

// accumulates reports whether repeats of the setting add up. Otherwise the last one wins, as for bind in a file.
func (s *setting) accumulates(flag bool) bool {
	return slices.Contains([]string{"client-output-buffer-limit", "join", "save"}, s.name) || flag && s.name == "bind"
}

// parse parses text, completing a partial value from cur. Errors use Redis's wording where it has one.
func (s *setting) parse(cur reflect.Value, text string) (reflect.Value, error) {
	if len(text) > maxTextBytes {
		return cur, fmt.Errorf("argument must be at most %d bytes", maxTextBytes)
	}
	if s.secret && text == masked {
		if cur.String() == "" {
			return cur, errors.New("argument is the placeholder for a hidden secret: give the real value")
		}
		return cur, nil
	}
	v, err := s.parseType(cur, text)
	if err != nil {
		return cur, err
	}
	if s.fixed {
		if v, err = s.parseType(cur, s.defaultValue); err != nil {
			return cur, err
		}
	}
	out := reflect.ValueOf(v).Convert(cur.Type())
	if s.only != nil && s.format(out) != *s.only {
		return cur, fmt.Errorf("argument must be '%s': %s", *s.only, s.onlyWhy)
	}
	return out, nil
}

// check returns an error if text is not a valid value.
func (s *setting) check(text string) error {
	_, err := s.parse(s.fieldOf(defaults()), text)
	return err
}

func (s *setting) parseType(cur reflect.Value, text string) (any, error) {
	switch was := cur.Interface().(type) {
	case int:
		n, err := parseInt(text)
		if err != nil {
			return nil, fmt.Errorf("%w: use a whole number, such as %s", err, s.defaultValue)
		}
		return s.checkRange(n, strconv.FormatInt)
	case Size:
		if s.percent && strings.HasSuffix(text, "%") {
			return fitPercent(cgroup.Current().Memory, text)
		}
		n, err := ParseSize(text)
		if err != nil {
			return nil, err
		}
		return s.checkRange(int64(n), strconv.FormatInt)
	case Duration:
		if s.seconds {
			n, err := parseSeconds(text)
			if err != nil {
				return nil, err
			}
			n, err = s.checkRange(n, strconv.FormatInt)
			return Duration(n) * Duration(time.Second), err
		}
		d, err := ParseDuration(text)
		if err != nil {
			return nil, err
		}
		return s.checkRange(int64(d), func(n int64, _ int) string { return Duration(n).String() })
	case Grace:
		return ParseGrace(text)
	case AutoGrace:
		return parseAutoGrace(text)
	case SizeOrPercent:
		return parseSizeOrPercent(text)
	case YesNo:
		return parseYesNo(text)
	case Events:
		return parseEvents(text)
	case Perm:
		return parsePerm(text)
	case Addrs:
		return parseAddrs(text)
	case OutputLimits:
		return parseOutputLimits(was, text)
	case string:
		return s.parseText(text)
	}
	panic("config: " + s.name + ": no parser for " + cur.Type().String())
}

// checkRange rejects an out-of-range n, or clamps it if the setting is tagged "clamp".
func (s *setting) checkRange(n int64, format func(int64, int) string) (int64, error) {
	if n >= s.min && n <= s.max {
		return n, nil
	}
	if s.clamp {
		return min(max(n, s.min), s.max), nil
	}
	return 0, fmt.Errorf("argument must be between %s and %s inclusive", format(s.min, 10), format(s.max, 10))
}

func (s *setting) parseText(text string) (string, error) {
	if s.hostname {
		return text, hostname.Check(text)
	}
	if s.enum == nil {
		if strings.ContainsAny(text, notInText) {
			return "", errors.New("argument must be one line of text")
		}
		if s.pattern != nil && !s.pattern.MatchString(text) {
			return "", errShape
		}
		return text, nil
	}
	if s.name == "loglevel" && strings.EqualFold(text, "warn") { // as the log spells it
		text = "warning"
	}
	for _, word := range s.enum {
		if strings.EqualFold(word, text) {
			return word, nil
		}
	}
	return "", fmt.Errorf("argument(s) must be one of the following: %s", strings.Join(s.enum, ", "))
}

// shown returns the setting's value in c as CONFIG GET shows it. As in Redis, dir is absolute, because backup scripts
// look there from their own working directory.
func (s *setting) shown(c *Config) string {
	text := s.format(s.fieldOf(c))
	if s.name == "dir" && text != "" {
		return absolute(text)
	}
	return text
}

// format returns v as text that parses back.
func (s *setting) format(v reflect.Value) string {
	switch v := v.Interface().(type) {
	case int:
		return strconv.Itoa(v)
	case Size:
		return strconv.FormatInt(int64(v), 10)
	case Duration:
		if s.seconds {
			return strconv.FormatInt(int64(time.Duration(v)/time.Second), 10)
		}
		return v.String()
	case string:
		if s.secret && v != "" {
			return masked
		}
		return v
	case fmt.Stringer:
		return v.String()
	}
	panic("config: " + s.name + ": cannot be shown")
}
