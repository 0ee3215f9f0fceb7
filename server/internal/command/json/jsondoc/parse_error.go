package jsondoc

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strconv"
)

func skipSpace(text []byte, at int) int {
	if at == len(text) {
		return at
	}
	return len(text) - len(bytes.TrimLeft(text[at:], " \t\r\n"))
}

// errorAt returns Redis's error for a problem at text[at]. It has no error code.
func errorAt(problem string, text []byte, at int) error {
	read := text[:min(at+1, len(text))]
	line, column := 1+bytes.Count(read, []byte("\n")), len(read)-1-bytes.LastIndexByte(read, '\n')
	return fmt.Errorf("%s at line %d column %d", problem, line, column)
}

// errorAfterValue is errorAt where a value may just have ended. The tokenizer ends a number at a leading zero.
func errorAfterValue(problem string, text []byte, at int) error {
	atDigit := at < len(text) && text[at] >= '0' && text[at] <= '9'
	if atDigit && text[at-1] == '0' {
		problem = "invalid number"
	}
	return errorAt(problem, text, at)
}

// describe translates the error that stopped the tokenizer into the words of Redis.
func describe(err error, text []byte, tokens *jsontext.Decoder) error {
	at := int(tokens.InputOffset())
	syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case errors.Is(err, ErrTooLarge):
		return err
	case errors.Is(err, ErrTooDeep):
		return errorAt("recursion limit exceeded", text, at-1)
	case errors.Is(err, io.EOF):
		return errorAt("EOF while parsing a value", text, len(text))
	case !isSyntax:
		return errorAt(err.Error(), text, at-1)
	}
	problem, at := structureProblem(text, skipSpace(text, at), tokens)
	if problem != "" {
		return errorAfterValue(problem, text, at)
	}
	problem, at = valueProblem(text, at, syntax)
	return errorAt(problem, text, at)
}

// structureProblem examines what follows the last good token. If that is in order, it returns where a value starts.
func structureProblem(text []byte, at int, tokens *jsontext.Decoder) (string, int) {
	kind, read := tokens.StackIndex(tokens.StackDepth())
	name, closing := "a list", byte(']')
	if kind == '{' {
		name, closing = "an object", '}'
	}
	switch afterName := kind == '{' && read%2 == 1; {
	case kind == 0:
		return "", at
	case at == len(text):
		return "EOF while parsing " + name, at
	case afterName && text[at] != ':':
		return "expected `:`", at
	case afterName:
		return "", skipSpace(text, at+1)
	case read > 0 && text[at] != ',':
		return fmt.Sprintf("expected `,` or `%c`", closing), at
	case read > 0:
		at = skipSpace(text, at+1)
	}
	switch {
	case at == len(text):
	case text[at] == closing:
		return "trailing comma", at
	case kind == '{' && text[at] != '"':
		return "key must be a string", at
	}
	return "", at
}

func valueProblem(text []byte, start int, err *jsontext.SyntacticError) (string, int) {
	at, kind := int(err.ByteOffset), jsontext.Value(text[start:]).Kind()
	switch atEnd := at >= len(text) || errors.Is(err, io.ErrUnexpectedEOF); {
	case atEnd && kind == '"':
		return "EOF while parsing a string", len(text)
	case atEnd || start == len(text):
		return "EOF while parsing a value", len(text)
	case kind == '0':
		return "invalid number", at
	case kind == 'n', kind == 't', kind == 'f':
		return "expected ident", at
	case kind != '"':
		return "expected value", start
	case text[at] == '\\':
		return escapeProblem(text, at)
	case text[at] < ' ':
		return `control character (\u0000-\u001F) found while parsing a string`, at
	}
	return "invalid unicode code point", at
}

// escapeProblem examines the invalid escape at text[at].
func escapeProblem(text []byte, at int) (string, int) {
	const length, firstLowSurrogate = len(`\u0000`), 0xdc00
	if !bytes.HasPrefix(text[at:], []byte(`\u`)) {
		return "invalid escape", at + 1
	}
	end := at + length
	if end > len(text) {
		return "EOF while parsing a string", end
	}
	switch code, err := strconv.ParseUint(string(text[at+2:end]), 16, 16); {
	case err != nil:
		return "invalid escape", end - 1
	case code >= firstLowSurrogate:
	case bytes.HasPrefix(text[end:], []byte(`\u`)):
		end += length
	default:
		return "unexpected end of hex escape", end
	}
	return "lone leading surrogate in hex escape", end - 1
}
