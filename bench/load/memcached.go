package load

import (
	"bufio"
	"bytes"
	"fmt"
	"strconv"
)

// Memcached is the [Reply] reader for get and set in memcached's text protocol.
func Memcached(rd *bufio.Reader) (message string, err error) {
	for {
		line, err := rd.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		line = bytes.TrimSuffix(line, []byte("\r\n"))
		word, _, _ := bytes.Cut(line, []byte(" "))
		switch string(word) {
		case "STORED", "END":
			return "", nil
		case "NOT_STORED", "ERROR", "CLIENT_ERROR", "SERVER_ERROR":
			return string(line), nil
		case "VALUE": // "VALUE key flags length", followed by the value and END
			n, err := strconv.Atoi(string(line[bytes.LastIndexByte(line, ' ')+1:]))
			if err != nil || n < 0 || n > maxReply {
				return "", fmt.Errorf("%w: %.40q", errReply, line)
			}
			if _, err := rd.Discard(n + 2); err != nil {
				return "", err
			}
		default:
			return "", fmt.Errorf("%w: %.40q", errReply, line)
		}
	}
}
