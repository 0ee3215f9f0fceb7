package config

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// Size is a number of bytes. It is written as Redis writes sizes: 100, 1k = 1000, 1kb = 1024, 1m, 1mb, 1g, 1gb, in
// either case; it is shown as plain bytes.
type Size int64

// Duration is a span of time, written as 500ms, 5s or 1m30s. Where Redis has a setting of the same name, a bare number
// is seconds.
type Duration time.Duration

// Grace is a grace period: a Duration, or negative for "never".
type Grace time.Duration

// Never is the Grace that does not end.
const Never Grace = -1

// ParseGrace parses a positive duration or "never".
func ParseGrace(text string) (Grace, error) {
	if strings.EqualFold(text, "never") {
		return Never, nil
	}
	d, err := ParseDuration(text)
	if err != nil || d == 0 {
		return 0, errGrace
	}
	return Grace(d), nil
}

// String formats g for ParseGrace.
func (g Grace) String() string {
	if g < 0 {
		return "never"
	}
	return Duration(g).String()
}

// Std returns g as a time.Duration, which is negative for Never.
func (g Grace) Std() time.Duration { return time.Duration(g) }

// AutoGrace is a Grace, or 0 for "auto".
type AutoGrace Grace

func parseAutoGrace(text string) (AutoGrace, error) {
	if strings.EqualFold(text, "auto") {
		return 0, nil
	}
	g, err := ParseGrace(text)
	if err != nil {
		return 0, errAutoGrace
	}
	return AutoGrace(g), nil
}

// String formats g as it is written in a setting.
func (g AutoGrace) String() string {
	if g == 0 {
		return "auto"
	}
	return Grace(g).String()
}

// Std returns g as a time.Duration, which is 0 for "auto" and negative for "never".
func (g AutoGrace) Std() time.Duration { return time.Duration(g) }

// YesNo is a boolean written as yes or no. It is not a bool so that its flag takes a value: --name no.
type YesNo uint8

// The values of a YesNo.
const (
	No  YesNo = 0
	Yes YesNo = 1
)

// The values of Config.AutoRebalance, other than "no".
const (
	RebalanceAlways   = "yes"
	RebalanceReturned = "returned"
)

// SizeOrPercent is a Size or, if negative, a percentage of maxmemory, written as 5%.
type SizeOrPercent int64

// Perm is a file mode, written and shown in octal.
type Perm uint32

// Addrs is a list of hosts or of host:port addresses, separated by commas or blanks; shown with blanks.
type Addrs []string

// Class is a client class in OutputLimits.
type Class int

// The classes of clients.
const (
	ClassNormal Class = iota
	ClassReplica
	ClassPubSub
	classes
)

// OutputLimit bounds the unread replies of one client: it is closed when they reach Hard bytes, or stay above Soft
// bytes for SoftSeconds. 0 is no limit.
type OutputLimit struct {
	Hard, Soft  Size
	SoftSeconds int
}

// OutputLimits has one limit for each Class.
type OutputLimits [classes]OutputLimit

const (
	maxAddrs     = 64   // addresses in one list
	maxHostBytes = 255  // longest host name, per RFC 1035
	maxTextBytes = 4096 // longest value of any setting: PATH_MAX, which also fits address lists
)

var (
	errSize         = errors.New("argument must be a memory value: use a whole number and a unit, such as 256mb, 1536mb or 2gb")
	errShare        = errors.New("argument must be a memory or percent value: for example 256mb or 5%")
	errPercent      = errors.New("percentage argument must be less or equal to 100")
	errInteger      = errors.New("argument couldn't be parsed into an integer")
	errYesNo        = errors.New("argument must be 'yes' or 'no'")
	errDuration     = errors.New("argument must be a duration such as 500ms or 5s")
	errAutoGrace    = errors.New("argument must be a duration above 0, such as 30s, or auto, or never")
	errGrace        = errors.New("argument must be a duration above 0, such as 30s, or never")
	errWholeSeconds = errors.New("argument must be a whole number of seconds")
	errShape        = errors.New("argument has an invalid format")
	errAddrs        = errors.New("argument must be a list of addresses, separated by commas or spaces")
	errLimitCount   = errors.New("Wrong number of arguments in buffer limit configuration.")                   //nolint:staticcheck // Redis's text
	errLimitClass   = errors.New("Invalid client class specified in buffer limit configuration.")              //nolint:staticcheck // Redis's text
	errLimitValue   = errors.New("Error in hard, soft or soft_seconds setting in buffer limit configuration.") //nolint:staticcheck // Redis's text
	sizeUnits       = map[string]int64{"": 1, "b": 1, "k": 1e3, "kb": 1 << 10, "m": 1e6, "mb": 1 << 20, "g": 1e9, "gb": 1 << 30}
	classNames      = map[string]Class{"normal": ClassNormal, "slave": ClassReplica, "replica": ClassReplica, "pubsub": ClassPubSub}
	shownClasses    = [classes]string{"normal", "slave", "pubsub"}
)

// ParseSize parses a byte count with an optional Redis unit, such as 100, 1k (1000) or 1kb (1024).
func ParseSize(text string) (Size, error) {
	digits := len(text) - len(strings.TrimLeft(text, "0123456789"))
	unit, ok := sizeUnits[strings.ToLower(text[digits:])]
	if !ok || digits == 0 {
		return 0, errSize
	}
	n, err := strconv.ParseInt(text[:digits], 10, 64)
	if err != nil || n > math.MaxInt64/unit {
		return 0, errSize
	}
	return Size(n * unit), nil
}

// ParseDuration parses a non-negative duration with a unit, such as 500ms or 1m30s.
func ParseDuration(text string) (Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, errDuration
	}
	return Duration(d), nil
}

// String formats d without trailing zero units: 1m, not 1m0s.
func (d Duration) String() string {
	s := strings.Replace(time.Duration(d).String(), "µ", "u", 1) // redis-cli escapes all but ASCII
	if strings.HasSuffix(s, "m0s") {
		s = s[:len(s)-2]
	}
	if strings.HasSuffix(s, "h0m") {
		s = s[:len(s)-2]
	}
	return s
}

// Std returns d as a time.Duration.
func (d Duration) Std() time.Duration { return time.Duration(d) }

// parseSeconds parses a bare number of seconds, or a duration that is a whole number of seconds.
func parseSeconds(text string) (int64, error) {
	if n, err := parseInt(text); err == nil {
		return n, nil
	}
	d, err := ParseDuration(text)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w: use seconds or a duration, such as 30 or 5m", errInteger)
	case time.Duration(d)%time.Second != 0:
		return 0, errWholeSeconds
	}
	return int64(time.Duration(d) / time.Second), nil
}

// parseInt reads an integer as strictly as Redis: no plus sign, no leading zeros, no blanks.
func parseInt(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || strconv.FormatInt(n, 10) != text {
		return 0, errInteger
	}
	return n, nil
}

func parseYesNo(text string) (YesNo, error) {
	switch strings.ToLower(text) {
	case "yes":
		return Yes, nil
	case "no":
		return No, nil
	}
	return No, errYesNo
}

// String returns "yes" or "no".
func (y YesNo) String() string {
	if y == Yes {
		return "yes"
	}
	return "no"
}

// Of returns the size in bytes, given maxmemory. As in Redis, a limit is at least 128 KB, and 0 is none.
func (s SizeOrPercent) Of(maxMemory Size) int64 {
	const least = 128 << 10
	n := int64(s)
	if s < 0 {
		n = int64(maxMemory) / 100 * -n
	}
	if n == 0 {
		return 0
	}
	return max(n, least)
}

func parseSizeOrPercent(text string) (SizeOrPercent, error) {
	if digits, ok := strings.CutSuffix(text, "%"); ok {
		n, err := parseInt(digits)
		switch {
		case err != nil || n < 0:
			return 0, errShare
		case n > 100:
			return 0, errPercent
		}
		return SizeOrPercent(-n), nil
	}
	n, err := ParseSize(text)
	if err != nil {
		return 0, errShare
	}
	return SizeOrPercent(n), nil
}

// String returns the number of bytes, or the percentage.
func (s SizeOrPercent) String() string {
	if s < 0 {
		return strconv.FormatInt(int64(-s), 10) + "%"
	}
	return strconv.FormatInt(int64(s), 10)
}

func parsePerm(text string) (Perm, error) {
	n, err := strconv.ParseUint(text, 8, 32)
	if err != nil || n > 0o777 {
		return 0, fmt.Errorf("%w: use an octal mode, such as 770", errInteger)
	}
	return Perm(n), nil
}

// String returns the mode in octal.
func (p Perm) String() string { return strconv.FormatUint(uint64(p), 8) }

func parseAddrs(text string) (Addrs, error) {
	list := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\t' })
	if len(list) == 0 {
		return nil, nil
	}
	if len(list) > maxAddrs {
		return nil, errAddrs
	}
	for _, a := range list {
		if !validHost(a) {
			return nil, errAddrs
		}
	}
	return list, nil
}

// String joins the addresses with spaces.
func (a Addrs) String() string { return strings.Join(a, " ") }

// validHost reports whether s looks like a host name or IP address, with an optional port. It does no lookup.
func validHost(s string) bool {
	if s == "" || len(s) > maxHostBytes {
		return false
	}
	if _, err := netip.ParseAddr(s); err == nil || s == "*" || strings.TrimPrefix(s, optionalPrefix) == allIPv6 {
		return true
	}
	return strings.Trim(strings.ToLower(s), "abcdefghijklmnopqrstuvwxyz0123456789.-_:[]%") == ""
}

var errNotBareHost = errors.New("expected an address without a port or brackets, such as 10.0.0.4 or ::1")

// isBareHost reports whether host has neither a port nor brackets.
func isBareHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || !strings.ContainsAny(host, ":[]")
}

// parseOutputLimits reads groups of "class hard soft seconds"; a class that is not named keeps what it has in cur.
func parseOutputLimits(cur OutputLimits, text string) (OutputLimits, error) {
	fields := strings.Fields(text)
	if len(fields)%4 != 0 {
		return cur, errLimitCount
	}
	for ; len(fields) > 0; fields = fields[4:] {
		class, ok := classNames[strings.ToLower(fields[0])]
		if !ok {
			return cur, errLimitClass
		}
		hard, herr := ParseSize(fields[1])
		soft, serr := ParseSize(fields[2])
		seconds, err := parseInt(fields[3])
		if herr != nil || serr != nil || err != nil || seconds < 0 || seconds > math.MaxInt32 {
			return cur, errLimitValue
		}
		cur[class] = OutputLimit{hard, soft, int(seconds)}
	}
	return cur, nil
}

// String formats the limits of all classes as Redis does.
func (l OutputLimits) String() string {
	var b []byte
	for class, limit := range l {
		if class > 0 {
			b = append(b, ' ')
		}
		b = append(append(b, shownClasses[class]...), ' ')
		b = append(strconv.AppendInt(b, int64(limit.Hard), 10), ' ')
		b = append(strconv.AppendInt(b, int64(limit.Soft), 10), ' ')
		b = strconv.AppendInt(b, int64(limit.SoftSeconds), 10)
	}
	return string(b)
}
