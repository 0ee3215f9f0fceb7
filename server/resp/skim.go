package resp

// CutArg splits the first bulk string off p. With [ParseArray], it walks a request without building a list.
func CutArg(p []byte) (arg, rest []byte, ok bool) {
	h, ok := parseHeader(p)
	if !ok || h.kind != '$' || h.text < 0 || len(p)-h.end-len(crlf) < h.text {
		return nil, nil, false
	}
	end := h.end + h.text
	return p[h.end:end:end], p[end+len(crlf):], true
}
