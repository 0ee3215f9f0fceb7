package engine

import (
	"context"
	"strconv"
	"syscall"
	"testing"
)

// mapCaller is a Caller with a small map for GET, SET and INCR.
type mapCaller struct {
	basicCaller
	m   map[string]string
	out []byte
}

func (s *mapCaller) Call(args [][]byte, proto int) []byte {
	switch string(args[0]) {
	case "get":
		v, ok := s.m[string(args[1])]
		if !ok {
			return []byte("$-1\r\n")
		}
		s.out = append(append(append(strconv.AppendInt(append(s.out[:0], '$'), int64(len(v)), 10), "\r\n"...), v...), "\r\n"...)
		return s.out
	case "set":
		if s.m[string(args[1])] != string(args[2]) {
			s.m[string(args[1])] = string(args[2])
		}
		return []byte("+OK\r\n")
	case "incr":
		return []byte(":12\r\n")
	}
	return s.basicCaller.Call(args, proto)
}

// cpuTime returns the process's CPU time in nanoseconds, which other processes do not distort.
func cpuTime() int64 {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return u.Utime.Nano() + u.Stime.Nano()
}

// BenchmarkScripts measures complete runs. The "calls" script can also be sent by redis-benchmark, for comparison.
func BenchmarkScripts(b *testing.B) {
	e := New(Options{})
	caller := &mapCaller{m: map[string]string{"x": "a"}}
	for name, source := range map[string]string{
		"calls":   `local a = redis.call('get','x') redis.call('set','x','a') return redis.call('incr','y')`,
		"keys":    `local a = redis.call('get',KEYS[1]) redis.call('set',KEYS[1],ARGV[1]) return redis.call('incr',KEYS[2])`,
		"nothing": `return 1`,
		"loop":    `local x = 0 for i=1,1000000 do x = x + i % 7 end return x`,
		"strings": `local t = {} for i=1,200000 do t[i % 100 + 1] = 'k' .. i end return #t`,
		"json":    `return cjson.encode(cjson.decode('{"id":1,"name":"x","tags":["a","b"],"nested":{"a":1.5,"b":true}}'))`,
		"pcall":   `local f = function() end for i = 1, 10000 do pcall(f) end`,
		"caught":  `for i = 1, 10000 do pcall(error) end`,
		"fields":  `local t = {a = {b = 1}} local n = 0 for i = 1, 100000 do n = n + t.a.b t.a.b = n end return n`,
		"methods": `local s, n = "abc", 0 for i = 1, 100000 do n = n + s:len() end return n`,
		"fib":     `local function fib(n) if n < 2 then return n end return fib(n-1)+fib(n-2) end return fib(24)`,
	} {
		b.Run(name, func(b *testing.B) {
			r := &Request{Keys: [][]byte{[]byte("x"), []byte("y")}, Args: [][]byte{[]byte("a")}, Proto: 2, Caller: caller}
			var out []byte
			b.ReportAllocs()
			began := cpuTime()
			for b.Loop() {
				s, err := e.Compile([]byte(source))
				if err != nil {
					b.Fatal(err)
				}
				if out = e.Run(context.Background(), out[:0], s, r); out[0] == '-' {
					b.Fatalf("%s", out)
				}
			}
			b.ReportMetric(float64(cpuTime()-began)/float64(b.N), "cpu-ns/op")
		})
	}
}
