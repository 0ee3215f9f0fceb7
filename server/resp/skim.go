package resp

// CutArg splits the first bulk string off p. With [ParseArray], it walks a request without building a list.
func CutArg(p []byte) (arg, rest []byte, ok bool) {
	start, length := parseBulkHeader(p)
	if length < 0 || len(p)-start-len(crlf) < length {
		return nil, nil, false
	}
	end := start + length
	return p[start:end:end], p[end+len(crlf):], true
}

// parseBulkHeader returns the offset and length of a bulk string's text. The length is negative if there is none.
func parseBulkHeader(p []byte) (start, length int) {
	if len(p) < len("$0\r\n\r\n") || p[0] != '$' {
		return 0, -1
	}
	switch first, second := p[1]-'0', p[2]-'0'; {
	case first <= 9 && string(p[2:4]) == "\r\n":
		return len("$0\r\n"), int(first)
	case first-1 < 9 && second <= 9 && string(p[3:5]) == "\r\n":
		return len("$10\r\n"), int(first*10 + second)
	}
	if h, ok := parseHeader(p); ok {
		return h.end, h.text
	}
	return 0, -1
}
