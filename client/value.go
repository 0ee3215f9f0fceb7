package client

import (
	"fmt"
	"strconv"
	"strings"
)

// Kind is the type of a reply.
type Kind uint8

// The kinds of replies, RESP2 and RESP3.
const (
	KindNull   Kind = iota // no value: _, and $-1 and *-1 of RESP2
	KindSimple             // a status such as OK, in Value.Str
	KindError              // an error code and message, in Value.Str
	KindInt                // an integer, in Value.Int
	KindBulk               // a binary-safe or verbatim string (without its format prefix), in Value.Str
	KindArray              // an array, in Value.Elems
	KindBool               // a boolean: Value.Int is 1 or 0
	KindDouble             // a number in Value.Float; Value.Str has the original text
	KindBigInt             // a decimal integer of any size, in Value.Str
	KindMap                // keys and values, alternating in Value.Elems
	KindSet                // a set, in Value.Elems
	KindPush               // an out-of-band message, such as an invalidation, in Value.Elems
)

var kindNames = [...]string{"null", "simple string", "error", "integer", "string", "array", "boolean", "double", "big number", "map", "set", "push"}

// String returns a human-readable name.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "kind " + strconv.Itoa(int(k))
}

// Value is one reply.
type Value struct {
	Kind  Kind
	Str   string
	Int   int64
	Float float64
	Elems []Value
}

// ServerError is an error reply, verbatim.
type ServerError struct {
	Text string
}

// Error returns the server's text.
func (e *ServerError) Error() string {
	if e.Text == "" {
		return "empty error reply"
	}
	return e.Text
}

// Code returns the first word of the text, such as ERR or WRONGTYPE.
func (e *ServerError) Code() string {
	code, _, _ := strings.Cut(e.Text, " ")
	return code
}

// Err returns a *ServerError if v is an error reply, and otherwise nil.
func (v Value) Err() error {
	if v.Kind != KindError {
		return nil
	}
	return &ServerError{v.Str}
}

// IsNull reports whether v is a null reply.
func (v Value) IsNull() bool { return v.Kind == KindNull }

// Text returns a string, number or boolean as text. Other kinds, including null, are an error.
func (v Value) Text() (string, error) {
	switch v.Kind {
	case KindSimple, KindBulk, KindDouble, KindBigInt:
		return v.Str, nil
	case KindInt, KindBool:
		return strconv.FormatInt(v.Int, 10), nil
	}
	return "", v.unexpected("a string")
}

// Int64 converts an integer, boolean or numeric string.
func (v Value) Int64() (int64, error) {
	switch v.Kind {
	case KindInt, KindBool:
		return v.Int, nil
	case KindSimple, KindBulk, KindBigInt:
		if n, err := strconv.ParseInt(v.Str, 10, 64); err == nil {
			return n, nil
		}
	}
	return 0, v.unexpected("an integer")
}

// Float64 converts a number or numeric string.
func (v Value) Float64() (float64, error) {
	switch v.Kind {
	case KindInt:
		return float64(v.Int), nil
	case KindDouble:
		return v.Float, nil
	case KindSimple, KindBulk:
		if f, err := strconv.ParseFloat(v.Str, 64); err == nil {
			return f, nil
		}
	}
	return 0, v.unexpected("a number")
}

// Array returns the elements of an aggregate. For a map, keys and values alternate.
func (v Value) Array() ([]Value, error) {
	switch v.Kind {
	case KindArray, KindSet, KindMap, KindPush:
		return v.Elems, nil
	}
	return nil, v.unexpected("an array")
}

// unexpected returns v's own error, if it is one, and otherwise a type mismatch error.
func (v Value) unexpected(want string) error {
	if err := v.Err(); err != nil {
		return err
	}
	return fmt.Errorf("the reply is %s %.40q, not %s", v.Kind, v.Str, want)
}
