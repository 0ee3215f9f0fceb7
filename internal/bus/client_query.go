package bus

import "strings"

// maxClientPart bounds the address and the name in a FrameClient, in bytes each.
const maxClientPart = 256

// AppendClient appends the FrameClient that answers the query with that number. Its payload is "name addr". Client
// names contain no spaces.
func AppendClient(dst []byte, number uint64, addr, name string) []byte {
	payload := name[:min(len(name), maxClientPart)] + " " + addr[:min(len(addr), maxClientPart)]
	return append(AppendHeader(dst, Header{Bytes: uint32(len(payload)), Type: FrameClient, Epoch: number}), payload...)
}

// ParseClient reads the payload of a FrameClient. The address is empty if the client is not known.
func ParseClient(payload []byte) (addr, name string) {
	name, addr, _ = strings.Cut(string(payload), " ")
	return addr, name
}
