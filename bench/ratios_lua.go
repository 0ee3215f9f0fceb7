package main

// luaWorkloads call no command, and so measure the interpreter and its libraries.
var luaWorkloads = []struct{ name, script string }{
	{"loop", "local n = 0 for i = 1, 2000 do n = n + i % 7 end return n"},
	{"tables", "local t = {} for i = 1, 200 do t[i] = {id = i, n = 2 * i} end local n = 0 for _, e in ipairs(t) do n = n + e.n end return n"},
	{"struct.pack", "local n = 0 for i = 1, 100 do n = n + #struct.pack('>I4d', i, i / 3) end return n"},
}

// luaRatios compares one node with Redis, under the load of the sweep.
func luaRatios() (list []*cpuRatio) {
	for _, lua := range luaWorkloads {
		w := &ratioWorkload{name: lua.name, script: lua.script, request: func(s *ratioServer, b []byte, _ uint64) []byte {
			return appendRequest(b, "EVALSHA", s.sha, "0")
		}}
		list = append(list, &cpuRatio{
			name: "lua/" + w.name + " : Redis", sides: [2]ratioSide{{subjectNode, w}, {subjectRedis, w}},
			depth: sweepDepth, clients: sweepClients, rounds: sweepRounds,
		})
	}
	return list
}
