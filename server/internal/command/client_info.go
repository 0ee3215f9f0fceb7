package command

import (
	"strconv"
	"strings"
)

// Line returns the client's line of CLIENT LIST, without the line break.
func (i *ClientInfo) Line() string { return strings.TrimSuffix(string(AppendClient(nil, i)), "\n") }

// AppendClient appends a CLIENT LIST line with the fields of Redis 7.4, in its order. Unsupported ones are zero.
func AppendClient(b []byte, i *ClientInfo) []byte {
	num := func(name string, v int64) {
		b = strconv.AppendInt(append(append(b, ' '), name...), v, 10)
	}
	str := func(name, v string) {
		b = append(append(append(b, ' '), name...), v...)
	}
	b = strconv.AppendUint(append(b, "id="...), i.ID, 10)
	str("addr=", i.Addr)
	str("laddr=", i.LAddr)
	num("fd=", int64(i.FD))
	str("name=", i.Name)
	num("age=", i.AgeSec)
	num("idle=", i.IdleSec)
	str("flags=", ClientFlags(i))
	if i.Capa != "" { // Redis lacks this field, and some of its clients reject unknown ones
		str("capa=", i.Capa)
	}
	num("db=", int64(i.DB))
	num("sub=", int64(i.Sub))
	num("psub=", int64(i.PSub))
	num("ssub=", int64(i.SSub))
	queued := -1
	if i.InMulti {
		queued = i.Queued
	}
	num("multi=", int64(queued))
	num("watch=", int64(i.Watched))
	num("qbuf=", int64(i.QBuf))
	num("qbuf-free=", int64(i.QBufFree))
	str("argv-mem=0", "")
	num("multi-mem=", int64(i.MultiMem))
	str("rbs=0 rbp=0", "")
	num("obl=", int64(i.OBL))
	num("oll=", int64(i.OLL))
	num("omem=", int64(i.OMem))
	num("tot-mem=", int64(i.TotMem))
	str("events=", i.Events)
	cmd := i.Cmd
	if cmd == "" {
		cmd = "NULL"
	}
	str("cmd=", cmd)
	str("user=", i.User)
	num("redir=", i.Redirect-1)
	num("resp=", int64(i.Proto))
	str("lib-name=", i.LibName)
	str("lib-ver=", i.LibVer)
	return append(b, '\n')
}

// ClientFlags returns the flags field of CLIENT LIST, which is "N" if no flag is set.
func ClientFlags(i *ClientInfo) string {
	f := i.Flags
	if f == "N" {
		f = ""
	}
	if i.NoEvict {
		f += "e"
	}
	if i.NoTouch {
		f += "T"
	}
	if f == "" {
		return "N"
	}
	return f
}
