return 1
return 3.99
return -3.99
return 1e30
return 0/0
return "x"
return ""
return true
return false
return nil
return
return {1,2,3}
return {1,2,nil,4}
return {1,{2,{3,"x"}},false}
return {ok="fine"}
return {ok="a\r\nb"}
return {err="MY error"}
return {err="My error"}
return {1,{err="ERR x"},{ok="y"}}
return {double=3.5}
return {double=1/0}
return {double=-1/0}
return {double=1e100}
return {double=0.1}
return {map={a=1}}
return {set={a=true}}
return {big_number="123"}
return {big_number="12\r\n3"}
return {verbatim_string={format="txt",string="hello"}}
return {verbatim_string={format="t",string="hello"}}
return {a=1}
local t = {} t[1] = t return t
local t = {} t.map = {a=t} return t
local t = {} t.map = t return t
local t = {} t.set = {[5]=t} return t
return {[1]=1,[2]=2,[4]=4}
return function() end
return coroutine.create(function() end)
return print
return {true,false,nil}
return redis.setresp(3)
redis.setresp(3) return true
redis.setresp(3) return false
redis.setresp(3) return {true,false,nil,3}
redis.setresp(3) return {map={a=1}}
redis.setresp(3) return {set={a=true}}
redis.setresp(3) return {double=3.25}
redis.setresp(4)
redis.setresp()
redis.setresp("x")
return redis.error_reply("My Err")
return redis.error_reply("-My Err")
return redis.error_reply("Err")
return redis.error_reply()
return redis.error_reply(1)
return redis.status_reply("FINE")
return redis.status_reply({})
return redis.sha1hex("")
return redis.sha1hex("abc")
return redis.sha1hex(12)
return redis.sha1hex()
return redis.sha1hex({})
return redis.REDIS_VERSION_NUM > 0
return {redis.LOG_DEBUG, redis.LOG_VERBOSE, redis.LOG_NOTICE, redis.LOG_WARNING}
return {redis.REPL_NONE, redis.REPL_AOF, redis.REPL_SLAVE, redis.REPL_REPLICA, redis.REPL_ALL}
return redis.replicate_commands()
return redis.breakpoint()
return redis.debug("x")
return redis.set_repl(redis.REPL_ALL)
return redis.set_repl(17)
return redis.set_repl()
return redis.log()
return redis.log(1)
return redis.log("x", "y")
return redis.log(10, "y")
return redis.call()
return redis.pcall()
return redis.call({})
return redis.pcall(nil)
return redis.foo
return redis.foo()
return redis.call("nosuchcommand")
return redis.pcall("nosuchcommand")
local ok, e = pcall(redis.call, "nosuchcommand") return {tostring(ok), type(e), e}
local e = redis.pcall("nosuchcommand") return {type(e), e.err, tostring(e.ignore_error_stats_update)}
local e = redis.pcall("nosuchcommand") error(e)
return redis.call("echo", "hello")
return redis.call("echo", 12)
return redis.call("echo", 12.5)
return redis.call("echo", 0.1)
return redis.call("echo", 1e20)
return redis.call("echo", 1e21)
return redis.call("echo", 1e100)
return redis.call("echo", -0.0001)
return redis.call("echo", 1/3)
return redis.call("echo", 2^53)
return redis.call("echo", 1/0)
return type(redis.call("ping").ok)
return redis.call("ping")
return redis.call("ping").ok
return KEYS
return ARGV
return #KEYS + #ARGV
return KEYS[1]
KEYS = {}
x = 1
return x
return _G.x
_G.x = 1
_G["x"] = 1
rawset(_G, "x", 1)
rawset(string, "x", 1)
setmetatable(_G, {})
string.x = 1
string.len = 1
function foo() end
redis.call = 1
redis = nil
local a = redis a.x = 1
return getmetatable(_G).x
getmetatable(_G).__index = nil
return type(getmetatable(_G))
return #_G
return _G[1]
return _G[{}]
return _G[true]
return io
return dofile
return print
return debug
return require
return module
return loadfile
return package
return _VERSION
return type(_G)
return _G == _G._G
error("x")
error("x", 0)
error("x", 1)
error("x", 2)
error("x", 3)
error()
error(nil)
error(true)
error(12)
error(12.5, 0)
error({err="FOO bar"})
error({err="FOO"})
error({err="FOO bar", source="s", line=3})
error(redis.error_reply("FOO bar"))
local function f() error("deep") end f()
local function f() error("deep", 2) end f()
local function f() local x = nil; return x.y end f()
local t = {} t.a.b = 1
local t = {} return t.a.b
local t = {} return t.a.b.c
local t = {} t.a.b.c = 1
local t = {} return t.a()
local t = {} return t.a.b()
local t = {} return t:foo()
local t = {a={}} return t.a:foo()
local t = {} return t[1][2]
local t = {} local i = 1 return t[i][i]
local t = {} t[nil] = 1
local t = {} t[0/0] = 1
local t = {} return t[nil]
local x return x()
local x return x.y
local x return #x
local x return -x
local x return x + 1
local x return 1 + x
local x = "a" return x + 1
local x = "a" return 1 + x
local x = "10" return x + 1
local x = " 10 " return x + 1
local x = "0x10" return x + 1
local x = "1e2" return x * "2"
local x = {} return x .. "a"
local x = {} return "a" .. x
local x = {} return "a" .. 1 .. x
local x return x .. "a" .. "b"
local x return "a" .. x .. "b"
local t = {} return t.x .. "b"
local t = {} return t.x + 1
local t = {} return 1 + t.x
local t = {} return t.x + t.y
local t = {} local i = "x" return t[i] + 1
local t = {x={}} return t.x + 1
local x = {} return function() return x + 1 end
local x return (function() return x + 1 end)()
local x return (function() return x.y end)()
local x return (function() return x() end)()
local x return (function() x.y = 1 end)()
return {} < {}
return {} < 1
return 1 < "1"
return "a" < "b"
return "a" < 1
return nil < nil
return true < false
return {} == {}
return 1 == "1"
return "a" <= "a"
return 2 >= 3
return not (2 >= 3)
return "a\0b" < "a\0c"
return -"2"
return -"x"
return #"abc"
return #5
return ("x")()
return (1)()
return (nil)()
return ({})()
return (nil)[1]
return math.foo()
return string.foo()
return ("x"):foo()
return ("x").y
return ("x").len
return 7 % 3
return -7 % 3
return 7 % -3
return tostring(5 % 0)
return tostring(5 % (1/0))
return 7 / 2 * 2
return 2 ^ 10
return 2 ^ 0.5 * 1000000
return 1 .. 2
return 10 .. ""
return 1.5 .. "|" .. 1e15 .. "|" .. 1e14 .. "|" .. 123456789012345 .. "|" .. 0.1
return tostring(1e15)
return tostring(1e14)
return tostring(99999999999999)
return tostring(123456789012345678)
return tostring(0.1 + 0.2)
return tostring(1/3)
return tostring(100 / 3)
return tostring(1e-5)
return tostring(1e100)
return tostring(-0)
return tostring(0 * -1)
return tostring(1/0)
return tostring(-1/0)
return tostring(0/0)
return tostring(-(0/0))
return tostring(nil) .. tostring(true)
return tostring()
return type()
return type(nil)
return tonumber("10")
return tonumber("  10  ")
return tonumber("10x")
return tonumber("")
return tonumber(" ")
return tonumber("0x")
return tonumber("0xff")
return tonumber("-0xff")
return tonumber("1e")
return tonumber("1e1")
return tonumber(".5") * 2
return tonumber("5.") * 2
return tonumber(".")
return tostring(tonumber("inf"))
return tostring(tonumber("nan"))
return tostring(tonumber("infinity"))
return tonumber("ff", 16)
return tonumber("zz", 36)
return tonumber("8", 8)
return tonumber("7", 8)
return tonumber("-7", 8)
return tonumber("0x1f", 16)
return tonumber("10", 1)
return tonumber("10", 37)
return tonumber("")
return tonumber({})
return tonumber()
return tonumber("1\0")
return tonumber("12a", 10)
return tonumber(" 11 ", 2)
return select("#")
return select("#", 1, nil, nil)
return select(2, "a", "b", "c")
return {select(2, "a", "b", "c")}
return {select(-1, "a", "b", "c")}
return select(0, 1)
return select(-5, 1)
return {unpack({1,2,3})}
return {unpack({1,2,3}, 2)}
return {unpack({1,2,3}, 2, 3)}
return {unpack({1,2,3}, -1, 1)}
return unpack()
return unpack({}, 1, 1e8)
return #{unpack({}, 1, 7000)}
return {pcall(function() return 1, 2 end)}
local ok, e = pcall(error, "x") return {tostring(ok), e}
local ok, e = pcall(error, {err="abc"}) return {tostring(ok), e}
local ok, e = pcall(error, {a=5}) return {tostring(ok), e.a}
local ok, e = pcall(error) return {tostring(ok), type(e)}
return {pcall(1)}
local ok, e = pcall(1) return e
local ok, e = xpcall(function() error("x") end, function(e) return e .. "!" end) return {tostring(ok), e}
return {xpcall(function() return 1, 2 end, print)}
return {xpcall(function() return 1, 2 end, tostring)}
return xpcall(1)
local ok, e = xpcall(function() error("x") end, 5) return {tostring(ok), tostring(e)}
assert(false)
assert(nil, "msg")
assert(false, 12)
assert(false, {})
return assert(1, 2)
return {assert(1, 2)}
assert()
return rawequal("a", "a")
return rawequal({}, {})
return rawequal(1)
return rawget({5}, 1)
return rawget(1)
return rawset({}, 1, 2)
return #rawset({}, 1, 2)
return next({})
return {next({7})}
return next({}, 1)
return next({1}, "x")
return next()
local t = {} for k, v in next, {10,20,30} do t[#t+1] = k .. "=" .. v end return t
return type(next)
return getmetatable("").__index == string
return tostring(getmetatable({}))
setmetatable(1, {})
setmetatable({})
setmetatable({}, 1)
return getmetatable(setmetatable({}, {__metatable="no"}))
return setmetatable(setmetatable({}, {__metatable="no"}), {})
local t = setmetatable({}, {__index=function(t, k) return k .. "!" end}) return t.foo
local t = setmetatable({}, {__index={a=5}}) return t.a
local t = setmetatable({}, {__index=setmetatable({}, {__index={a=5}})}) return t.a
local r = {} local t = setmetatable({}, {__newindex=function(t, k, v) rawset(t, k, v * 2) end}) t.x = 4 return t.x
local r = {} local t = setmetatable({}, {__newindex=r}) t.x = 4 return {tostring(t.x), r.x}
local t = setmetatable({}, {__call=function(self, a, b) return a + b end}) return t(1, 2)
local mt = {__add=function(a, b) return "add" end, __concat=function(a, b) return "cat" end, __unm=function() return "unm" end, __len=function() return 7 end} local t = setmetatable({}, mt) return {t + 1, 1 + t, t .. "x", "x" .. t, -t, #t}
local mt = {__eq=function() return true end, __lt=function() return true end, __le=function() return false end} local a, b = setmetatable({}, mt), setmetatable({}, mt) return {tostring(a == b), tostring(a < b), tostring(a <= b), tostring(a > b), tostring(a ~= b)}
local mt = {__lt=function() return true end} local a, b = setmetatable({}, mt), setmetatable({}, mt) return tostring(a <= b)
local t = setmetatable({}, {__tostring=function() return "I am t" end}) return tostring(t)
local t = setmetatable({}, {__index=error}) return t.x
local t = setmetatable({}, {}) getmetatable(t).__index = t return t.x
local t = setmetatable({}, {__sub=function(a, b) return a == b end}) return t - t
local t = {} t.x, t.y = 1, 2 return t.x + t.y
local a, b, c = 1, 2 return tostring(c)
local a, b = 1, 2 a, b = b, a return a * 10 + b
local a = {} local i = 1 i, a[i] = i + 1, 20 return {i, a[1], a[2]}
local t = {1,2,3} local i = 1 t[i], i = 9, 2 return {t[1], t[2], i}
local a, a = 1, 2 return a
local x = 1 do local x = 2 end return x
local x = 0 for i = 1, 10 do x = x + i end return x
local x = 0 for i = 10, 1, -1 do x = x + i end return x
local x = 0 for i = 10, 1 do x = x + i end return x
local x = 0 for i = 1, 2, 0.25 do x = x + 1 end return x
local x = 0 for i = 0.1, 1, 0.1 do x = x + 1 end return x
for i = "a", 2 do end
for i = 1, {} do end
for i = 1, 2, "x" do end
local x = 0 for i = "1", "3" do x = x + i end return x
for i = 1, 3 do if i == 2 then return i end end
local n = 0 for i = 1, 10 do if i > 5 then break end n = n + 1 end return n
local n = 0 while n < 5 do n = n + 1 end return n
local n = 0 while true do n = n + 1 if n == 7 then break end end return n
local n = 0 repeat local m = n n = n + 1 until m == 4 return n
local fs = {} for i = 1, 3 do fs[i] = function() i = i + 1 return i end end return {fs[1](), fs[1](), fs[2]()}
local fs = {} local i = 0 repeat local j = i fs[#fs+1] = function() return j end i = i + 1 until j == 2 return {fs[1](), fs[2](), fs[3]()}
for k in pairs(nil) do end
for k in nil do end
for k in 5 do end
local t = {} for k in t do end
local t = {} for k, v in ipairs({1,2,nil,4}) do t[#t+1] = v end return t
for i, v in ipairs() do end
local t = {5,6,7} for k, v in pairs(t) do t[k] = nil end return #t
local function f(...) return select("#", ...) end return f(nil, nil)
local function f(...) return ... end return {f(1, 2, 3)}
local function f(...) return (...) end return {f(1, 2, 3)}
local function f(...) local a, b = ... return b end return f(1, 2, 3)
local function f(...) return arg.n end return f(1, 2, 3)
local function f(...) return arg[2] end return f(1, 2, 3)
local function f(...) local x = ... return tostring(arg) end return f(1, 2, 3)
local function f(a, ...) return {a, ...} end return f(1, 2, 3)
local function f(a, ...) return {..., a} end return f(1, 2, 3)
return ...
return select("#", ...)
local function f(a, b) return tostring(a) .. tostring(b) end return f(1)
local function f(a, b) return tostring(a) .. tostring(b) end return f(1, 2, 3)
local t = {f=function(self, x) return self.v + x end, v=5} return t:f(3)
local t = {} function t.f(x) return x end function t:g(x) return x end return t.f(1) + t:g(2)
local t = {a={}} function t.a.b(x) return x end function t.a:c(x) return self == t.a end return tostring(t.a:c(1))
return (function() return 1 end)()
return #{1,2,3,nil}
return #{1,2,3,nil,5}
return #{1,2,3,nil,5,nil}
return #{nil}
return #{nil,2}
return #{n=1}
return {10,[1]=5}
return {[1]=5,10}
local t = {} t[1]=1 t[2]=2 t[4]=4 return #t
local t = {} t[1]=1 t[2]=2 t[3]=3 t[5]=5 return #t
local t = {} for i = 1, 10 do t[i] = i end t[5] = nil return #t
local t = {} for i = 1, 16 do t[i] = i end for i = 9, 16 do t[i] = nil end return #t
local t = {1,2,3} t[#t+1] = 4 return #t
local t = {} for k in pairs({a=1,b=2,c=3,d=4,e=5,f=6,g=7}) do t[#t+1] = k end return t
local t = {} for k in pairs({1,2,3,a=1,b=2,[10]=5,[-1]=6,[1.5]=3}) do t[#t+1] = tostring(k) end return t
local t, r = {}, {} for i = 1, 40 do t["key" .. i] = i end for k, v in pairs(t) do r[#r+1] = k end return r
local t, r = {}, {} for i = 1, 40 do t["key" .. i] = i end for i = 1, 40, 3 do t["key" .. i] = nil end for i = 50, 60 do t["key" .. i] = i end for k, v in pairs(t) do r[#r+1] = k end return r
local t, r = {}, {} for i = 40, 1, -1 do t[i * 7] = i end for k, v in pairs(t) do r[#r+1] = k end return r
local t, r = {}, {} for i = 1, 20 do t[i / 4] = i end for k, v in pairs(t) do r[#r+1] = tostring(k) end return r
local t, r = {[true]=1,[false]=2,x=3}, {} for k, v in pairs(t) do r[#r+1] = tostring(k) end return r
return table.concat({1,2,3}, ",")
return table.concat({1,2,3})
return table.concat({1,2,3}, ",", 2)
return table.concat({1,2,3}, ",", 2, 3)
return table.concat({1,2,3}, ",", 3, 2)
return table.concat({1,{},3}, ",")
return table.concat({1,2,3}, ",", 1, 5)
return table.concat()
return table.concat({}, {})
return table.concat({"a", 1.5, 1e20}, "-")
local t = {1,2,3} table.insert(t, 4) return t
local t = {1,2,3} table.insert(t, 1, 4) return t
local t = {1,2,3} table.insert(t, 10, 4) return #t
local t = {1,2,3} table.insert(t, 1, 2, 3) return t
table.insert({1}, 1)
table.insert({1})
table.insert()
local t = {1,2,3} return {table.remove(t), #t}
local t = {1,2,3} return {table.remove(t, 1), unpack(t)}
return table.remove({})
return table.remove({1,2}, 5)
return table.getn({1,2,3})
return table.maxn({1,2,[10]=3})
return table.setn({}, 1)
local r = {} table.foreach({a=1, 5}, function(k, v) r[#r+1] = k .. "=" .. v end) return r
return table.foreach({5, 6}, function(k, v) return v end)
local r = {} table.foreachi({5, 6}, function(k, v) r[#r+1] = v end) return r
local t = {3,1,2} table.sort(t) return t
local t = {3,1,2} table.sort(t, function(a, b) return a > b end) return t
local t = {"b","a","c","B"} table.sort(t) return t
table.sort({1,"a"})
table.sort({3,1,{}})
table.sort({1,2,3,4,5}, function(a, b) return true end)
table.sort({1,2}, 5)
local t = {} for i = 1, 50 do t[i] = {i % 5, i} end table.sort(t, function(a, b) return a[1] < b[1] end) return t
local t = {} for i = 1, 100 do t[i] = (i * 7919) % 101 end table.sort(t) return t
return string.len("a\0b")
return string.sub("hello", 2)
return string.sub("hello", 2, 3)
return string.sub("hello", -3)
return string.sub("hello", -3, -2)
return string.sub("hello", 0)
return string.sub("hello", 10)
return string.sub("hello", -10, 2)
return string.sub("hello")
return string.sub()
return string.sub({}, 1)
return ("x"):sub("y")
return ("x"):rep()
return string.upper("aBc1")
return string.lower("aBC1\200")
return string.rep("ab", 3)
return string.rep("ab", 0)
return string.rep("ab", -1)
return string.rep(5, 3)
return string.reverse("abc")
return {string.byte("abc", 1, -1)}
return string.byte("abc")
return string.byte("abc", 10)
return {string.byte("abc", -2, -1)}
return string.char(72, 105)
return string.char()
return string.char(256)
return string.char(-1)
return string.char("x")
return {string.find("hello world", "o w")}
return {string.find("hello world", "l+")}
return {string.find("hello world", "(l+)(o)")}
return {string.find("hello", "xyz")}
return {string.find("a.b", ".", 1, true)}
return {string.find("a.b", "%.")}
return {string.find("hello", "")}
return {string.find("hello", "", 10)}
return {string.find("hello", "", 6)}
return {string.find("hello", "l", -2)}
return {string.find("abc", "^b")}
return {string.find("abc", "^a")}
return {string.find("abc", "c$")}
return {string.find("a$c", "a$c")}
return {string.find("abc", "()b()")}
return {string.match("key=value", "(%w+)=(%w+)")}
return string.match("2024-01-02", "%d+-%d+-%d+")
return string.match("  trim  ", "^%s*(.-)%s*$") .. "|"
return string.match("abc", "b", 3)
return {string.match("abc", "((a)(b))")}
return string.match("f(a(b)c)d", "%b()")
return string.match("THE (quick) fox", "%((%a+)%)")
return string.gsub("THE (quick) fox", "%f[%a]%a+", "X")
return string.match("aXb", "%u")
return string.match("aXb", "[^%l]")
return string.match("a-b", "[a%-]+")
return string.match("a]b", "[]]")
return string.match("a]b", "[^]]+")
return string.match("x^y", "[x^]+")
return string.match("0123456789abcdefg", "%x+")
return string.match("a\0b", "%z")
return string.match("hello", "h?ello")
return string.match("ello", "h?ello")
return string.match("aaab", "a-b")
return string.match("abab", "(ab)%1")
return string.match("a", "%1")
return string.match("a", "(a")
return string.match("a", "a)")
return string.match("a", "[a")
return string.match("a", "[")
return string.match("a", "[^")
return string.match("a", "[a%")
return string.match("a", "%")
return string.match("a", "%b")
return string.match("a", "%bx")
return string.match("a", "%f")
return string.match("a", "%fa")
return string.match(("a"):rep(40), ("(a)"):rep(33))
return {string.match(("a"):rep(40), ("(a)"):rep(32))}
return string.match("a.b-c", "[%w.-]+")
return string.match("abc123", "[a-c0-9]+")
return string.match("a-z", "[a-]+")
return string.match("-", "[%a-z]")
return {string.gsub("hello", "l", "L")}
return {string.gsub("hello", "l", "L", 1)}
return {string.gsub("hello", "", "-")}
return {string.gsub("hello", "(l)(l)", "%2%1%0")}
return {string.gsub("hello", "l", {l="X"})}
return {string.gsub("hello", "%w", {h=1, e=false})}
return {string.gsub("hello", "l", function(c) return c:upper() end)}
return {string.gsub("hello", "l", function(c) end)}
return {string.gsub("hello", "l", function(c) return {} end)}
return {string.gsub("hello", "l", true)}
return {string.gsub("hello", "l")}
return {string.gsub("hello", "l", "%")}
return {string.gsub("hello", "l", "%x")}
return {string.gsub("hello", "l", "%2")}
return {string.gsub("hello", "^h", "J")}
return {string.gsub("hhh", "^h", "J")}
return {string.gsub("abc", "%w", "%0%0")}
return {string.gsub("abc def", "(%w+) (%w+)", "%2 %1")}
return {string.gsub("x = $y$", "%$(%w+)%$", {y="z"})}
return {string.gsub("a b", " ", 5)}
return {string.gsub("abc", "b*", "x")}
local r = {} for k, v in string.gmatch("a=1, b=2", "(%w+)=(%w+)") do r[#r+1] = k .. v end return r
local r = {} for w in string.gmatch("one two", "%a+") do r[#r+1] = w end return r
local r = {} for w in ("abc"):gmatch("") do r[#r+1] = "x" end return #r
local r = {} for w in ("abab"):gmatch("^a") do r[#r+1] = w end return #r
return string.gmatch("a")
return string.gfind == string.gmatch
return string.format("%d", 3.7)
return string.format("%d", "10")
return string.format("%d", "x")
return string.format("%d")
return string.format("%5d|%-5d|%05d|%+d|% d", 42, 42, 42, 42, 42)
return string.format("%5.3d|%-8.3d|%08.3d", 42, 42, 42)
return string.format("%x %X %#x %#X %o %#o", 255, 255, 255, 255, 8, 8)
return string.format("%x", -1)
return string.format("%u", -1)
return string.format("%i", 5)
return string.format("%#x %#o", 0, 0)
return string.format("%+x % x", 5, 5)
return string.format("%f %.2f %10.3f|%-10.1f|%+.0f", 1.5, 1.005, 3.14159, 2.25, 2.5)
return string.format("%e %.3E", 12345.678, 0.00012)
return string.format("%g %g %g %g %g", 1e20, 0.1, 100000, 1000000, 1e-5)
return string.format("%.3g %.10g %#g %G", 1234.5, 1/3, 1.5, 1e-10)
return string.format("%.0g %.g", 15, 25)
return string.format("%g %f %5.1f %e", 1/0, -1/0, 1/0, 1/0)
return string.format("%05d %05.1f %+f", -42, -3.14159, 1/0)
return string.format("%c%c%c", 76, 117, 97)
return string.format("%5c|%-5c|", 65, 66)
return string.format("%s %s %s", "a", 1, 1.5)
return string.format("%s", nil)
return string.format("%s", {})
return string.format("%10s|%-10s|%.2s|%10.2s|", "abc", "abc", "abc", "abc")
return string.format("%s", ("x"):rep(200))
return string.format("%5s", ("x"):rep(200))
return string.format("%.5s", ("x"):rep(200))
return string.format("%q", 'a "quoted"\n\r\0 \\ text')
return string.format("%%")
return string.format("%")
return string.format("%y", 1)
return string.format("%-+ #0d", 1)
return string.format("%-+ #00d", 1)
return string.format("%123d", 1)
return string.format("%.123d", 1)
return string.format("%ll", 1)
return string.format("abc", 1, 2)
return string.format("%99.99f", 1/3)
return string.format("%d", 2^53)
return string.format("%d", 2^63)
return string.format("%d", -2^63)
return string.format("%u", 2^63)
return string.format("%.14g", 3.14159265358979)
return string.format("%.17g", 0.1)
return string.format("%5%")
return string.format(5)
return string.format()
return math.floor(3.7)
return math.floor(-3.7)
return math.ceil(3.2)
return math.abs(-5)
return math.max(1, 5, 3)
return math.min(1, 5, -3)
return math.max()
return math.max("x")
return math.sqrt(16)
return math.pow(2, 8)
return math.fmod(7, 3)
return math.fmod(-7, 3)
return math.mod(7, 3)
return {math.modf(3.7)}
return tostring(math.modf(-3.7))
return tostring(select(2, math.modf(-3.75)))
return tostring(select(2, math.modf(1/0)))
return {math.frexp(8)}
return math.ldexp(1, 10)
return tostring(math.pi)
return tostring(math.huge)
return tostring(math.sin(1)) .. tostring(math.cos(1)) .. tostring(math.tan(1))
return tostring(math.exp(1)) .. tostring(math.log(10)) .. tostring(math.log10(1000))
return tostring(math.deg(1)) .. tostring(math.rad(90))
return tostring(math.atan2(1, 2)) .. tostring(math.asin(0.5)) .. tostring(math.sinh(1))
return math.floor("5.5")
return math.floor({})
return math.floor()
math.randomseed(1) return {tostring(math.random()), math.random(10), math.random(5, 10)}
math.randomseed(-5) local r = {} for i = 1, 20 do r[i] = math.random(1000) end return r
math.randomseed(12345678901) return tostring(math.random())
return math.random(0)
return math.random(2, 1)
return math.random(1, 2, 3)
math.randomseed()
local co = coroutine.create(function(a, b) local c = coroutine.yield(a + b) return c * 2 end) return {select(2, coroutine.resume(co, 1, 2)), select(2, coroutine.resume(co, 10)), coroutine.status(co)}
local co = coroutine.create(function() error("x") end) local ok, e = coroutine.resume(co) return {tostring(ok), e, coroutine.status(co)}
local co = coroutine.create(function() end) coroutine.resume(co) local ok, e = coroutine.resume(co) return e
local co = coroutine.wrap(function() error("x") end) co()
local co = coroutine.wrap(function() error({err="A b"}) end) co()
local co = coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i) end end) return {co(), co(), co()}
coroutine.yield(1)
return coroutine.running()
return coroutine.create(1)
return coroutine.create(print)
return coroutine.create(tostring)
return coroutine.status(1)
local co co = coroutine.create(function() return coroutine.status(co) end) local _, s = coroutine.resume(co) return s
local co co = coroutine.create(function() return coroutine.resume(co) end) local _, _, s = coroutine.resume(co) return s
local co = coroutine.create(function() pcall(coroutine.yield, 1) return 5 end) local _, s = coroutine.resume(co) return s
local co = coroutine.wrap(function(...) return select("#", ...) end) return co(1, nil, nil)
local r = {} for v in coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i) end end) do r[#r+1] = v end return r
return loadstring("return 1 + 1")()
return loadstring("return ...")(5)
local f, e = loadstring("return +") return e
local f, e = loadstring("return +", "@chunk") return e
local f, e = loadstring("return +", "=chunk") return e
local f, e = loadstring("x = = 1 -- a long text that does not fit into the name of a chunk, as it is longer than that") return e
local f, e = loadstring("\n x = = 1") return e
return loadstring("error('x')")()
return loadstring("local x = nil; x()")()
return loadstring("return x")()
return loadstring("x = 1")()
local i = 0 return load(function() i = i + 1 return ({"return ", "7"})[i] end)()
local f, e = load(function() return "return +" end) return type(e)
return load("return 1")
return loadstring()
local f = setfenv(function() return x end, {x=5}) return f()
setfenv(1, {}) return tostring
setfenv(1, {x=7}) return x
local _G = _G setfenv(1, setmetatable({}, {__index=_G})) y = 5 return y
return getfenv() == _G
return getfenv(1) == _G
return getfenv(50)
return getfenv(-1)
setfenv(print, {})
setfenv(tostring, {})
return setfenv(1, 5)
return type(newproxy())
return type(getmetatable(newproxy(true)))
return newproxy(5)
return type(collectgarbage("count"))
return collectgarbage()
return collectgarbage("foo")
return type(gcinfo())
return string.dump
return cjson.encode({1,2,3})
return cjson.encode({})
return cjson.encode({a=1})
return cjson.encode({a={b={c={}}}})
return cjson.encode({1,nil,3})
return cjson.encode({[1]=1,[5]=5})
return cjson.encode({[1]=1,[100]=5})
return cjson.encode({[1.5]=1})
return cjson.encode({[0]=1})
return cjson.encode({[-1]=1})
return cjson.encode({[true]=1})
return cjson.encode("a\"b\\c/d\n\t\r\b\f\0\1\31\127\200")
return cjson.encode(1.5)
return cjson.encode(1e100)
return cjson.encode(1/3)
return cjson.encode(123456789012345678)
return cjson.encode(1/0)
return cjson.encode(0/0)
return cjson.encode(nil)
return cjson.encode(true)
return cjson.encode(cjson.null)
return cjson.encode({cjson.null, 1})
return cjson.encode(print)
return cjson.encode(tostring)
return cjson.encode({tostring})
return cjson.encode()
return cjson.encode(1, 2)
return cjson.encode({a=1,b=2,c=3,d=4,e="x",f={1,2}})
return cjson.encode({name="x",id=5,tags={"a","b"},nested={k="v",z=1.25}})
local t = {} for i = 1, 30 do t["field_" .. i] = i end return cjson.encode(t)
local t = {} for i = 1, 1001 do t = {t} end return cjson.encode(t)
local t = {} for i = 1, 999 do t = {t} end return #cjson.encode(t)
local t = {} t.t = t return cjson.encode(t)
return cjson.decode("[1,2,3]")
return cjson.decode('{"a":1}').a
return cjson.decode('{"a":{"b":[1,2,{"c":"d"}]}}').a.b[3].c
return cjson.decode('"x\\u00e9\\u20ac\\ud83d\\ude00\\n"')
return cjson.decode('"\\ud83d"')
return cjson.decode('"\\ude00\\ud83d"')
return cjson.decode('"\\u12"')
return cjson.decode('"\\x"')
return cjson.decode('"abc')
return cjson.decode('"')
return cjson.decode("")
return cjson.decode(" ")
return cjson.decode("tru")
return cjson.decode("true")
return cjson.decode("false")
return tostring(cjson.decode("null"))
return cjson.decode("null") == cjson.null
return type(cjson.null)
return cjson.decode("nul")
return cjson.decode("1 2")
return cjson.decode("[1,]")
return cjson.decode("[1")
return cjson.decode("[,]")
return cjson.decode("{")
return cjson.decode("{1:2}")
return cjson.decode('{"a"}')
return cjson.decode('{"a":}')
return cjson.decode('{"a":1,}')
return cjson.decode('{"a":1 "b"}')
return cjson.decode("[1 2]")
return cjson.decode("]")
return cjson.decode("@")
return cjson.decode("[1,@]")
return cjson.decode("-")
return cjson.decode("-5")
return cjson.decode("1e3")
return cjson.decode("1.5") * 2
return cjson.decode("01")
return cjson.decode("0x10")
return cjson.decode("+5")
return tostring(cjson.decode("inf"))
return tostring(cjson.decode("-inf"))
return tostring(cjson.decode("NaN"))
return cjson.decode("infinit")
return cjson.decode("[nan]")[1] ~= 1
return cjson.decode("\0\0")
return cjson.decode('["a\0b"]')
return cjson.decode("[1]\0x")
return cjson.decode({})
return cjson.decode(5)
return cjson.decode()
return cjson.decode(("["):rep(1001) .. ("]"):rep(1001))
return #cjson.decode(("["):rep(1000) .. ("]"):rep(1000))
return cjson.encode(cjson.decode('{"b":1,"a":[true,false,null],"c":"x"}'))
return cjson.encode(cjson.decode('[1.1,2,3e5,-0]'))
return {cjson.encode_sparse_array()}
return cjson.encode_number_precision(3) and cjson.encode(1.23456)
return cjson.encode_number_precision(20)
return cjson.encode_max_depth(2) and cjson.encode({{{}}})
return cjson.decode_max_depth(2) and cjson.decode("[[[]]]")
return cjson.encode_invalid_numbers("null") and cjson.encode(1/0)
return cjson.encode_invalid_numbers(true) and cjson.encode(-1/0)
return cjson.encode_invalid_numbers("x")
return cjson.encode_invalid_numbers(false)
return cjson.decode_invalid_numbers(true)
return cjson.encode_keep_buffer()
cjson.encode_sparse_array(true) local s = cjson.encode({[1]=1,[100]=5}) cjson.encode_sparse_array(false) return s
return cjson._VERSION .. cjson._NAME
cjson.x = 1
return cjson.encode(setmetatable({}, {__index={1,2}}))
return cmsgpack.pack(1)
return cmsgpack.pack(127, 128, 255, 256, 65535, 65536, 4294967295, 4294967296, 2^53)
return cmsgpack.pack(-1, -32, -33, -128, -129, -32768, -32769, -2147483648, -2147483649)
return cmsgpack.pack(1.5, 0.1, 1/0, -1/0, 1e300, 2^63, -2^63)
return cmsgpack.pack("", "abc", ("x"):rep(31), ("x"):rep(32), ("x"):rep(255), ("x"):rep(256))
return cmsgpack.pack(true, false, nil)
return cmsgpack.pack({1,2,3})
return cmsgpack.pack({})
return cmsgpack.pack({a=1})
return cmsgpack.pack({a=1,b={2,3},c="x",[5]=1})
return cmsgpack.pack({1,nil,3})
return cmsgpack.pack({[1.5]=1})
return cmsgpack.pack(tostring)
return cmsgpack.pack()
local t = {} for i = 1, 20 do t[i] = i end return cmsgpack.pack(t)
local t = {} for i = 1, 20 do t["k" .. i] = i end return cmsgpack.pack(t)
local t = {} for i = 1, 20 do t = {t} end return cmsgpack.pack(t)
local t = {} t[1] = t return cmsgpack.pack(t)
return cmsgpack.unpack(cmsgpack.pack(5))
return {cmsgpack.unpack(cmsgpack.pack(1, "a", {1, 2, {3}}, -5, 300, 70000, 2^40))}
return {cmsgpack.unpack("\204\5\205\1\0\206\0\1\0\0\208\255\209\255\0\210\255\255\255\0")}
return tostring(cmsgpack.unpack("\207\255\255\255\255\255\255\255\255"))
return tostring(cmsgpack.unpack("\211\128\0\0\0\0\0\0\0"))
return tostring(cmsgpack.unpack("\202\63\192\0\0"))
return tostring(cmsgpack.unpack("\203\63\248\0\0\0\0\0\0"))
return cmsgpack.unpack("\217\3abc")
return cmsgpack.unpack("\218\0\3abc")
return cmsgpack.unpack("\219\0\0\0\3abc")
return cmsgpack.unpack("\220\0\2\1\2")
return cmsgpack.unpack("\221\0\0\0\2\1\2")
return cmsgpack.unpack("\222\0\1\161a\5").a
return cmsgpack.unpack("\223\0\0\0\1\161a\5").a
return cmsgpack.unpack("\193")
return cmsgpack.unpack("\161")
return cmsgpack.unpack("\220")
return cmsgpack.unpack("\221\255\255\255\255")
return cmsgpack.unpack("\146\1")
return cmsgpack.unpack("")
return cmsgpack.unpack()
return cmsgpack.unpack({})
return cmsgpack.unpack("\129\192\1")
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3))}
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 1)}
return {cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 2)}
return {cmsgpack.unpack_one("abc", 10)}
return {cmsgpack.unpack_one("abc", -1)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2, 1)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 0)}
return {cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), -1)}
return cmsgpack._NAME .. cmsgpack._VERSION
return struct.pack("b", 5)
return struct.pack("BbHhLlTiI", 1, -1, 2, -2, 3, -3, 4, -4, 5)
return struct.pack(">BbHhLlTiI", 1, -1, 2, -2, 3, -3, 4, -4, 5)
return struct.pack(">i3", 66051)
return struct.pack("<i3 >i3", -2, -2)
return struct.pack("i16", -2)
return struct.pack("i33", 1)
return struct.pack("fd", 1.5, 1.5)
return struct.pack(">fd", 1.5, 1.5)
return struct.pack("s", "abc")
return struct.pack("c5", "abcdefgh")
return struct.pack("c5", "abc")
return struct.pack("c0", "abc")
return struct.pack("c", "abc")
return struct.pack("bxb", 1, 2)
return struct.pack("!4 b i", 1, 2)
return struct.pack("!8 b d", 1, 2)
return struct.pack("! b d", 1, 2)
return struct.pack("!3 b i", 1, 2)
return struct.pack("z", 1)
return struct.pack("b")
return struct.pack("b", "x")
return struct.pack()
return struct.pack("i99999999999", 1)
return struct.pack("I", 2^32 + 5)
return struct.pack("L", 2^63)
return struct.pack("b", 3.9)
return struct.pack("b", -3.9)
return {struct.unpack("b", "\255")}
return {struct.unpack("B", "\255")}
return {struct.unpack(">H", "\1\2")}
return {struct.unpack("<H", "\1\2")}
return {struct.unpack("bBhH", "\255\255\255\255\255\255")}
return {struct.unpack(">i3", "\255\255\254")}
return {struct.unpack("i16", ("\255"):rep(16))}
return {struct.unpack("s", "abc\0def")}
return {struct.unpack("s", "abc")}
return {struct.unpack("c2", "abc")}
return {struct.unpack("Bc0", "\2abc")}
return {struct.unpack("c0", "abc")}
return {struct.unpack("Bc0", "\9abc")}
return {struct.unpack("x b", "ab")}
return {struct.unpack("i", "abc")}
return {struct.unpack("b", "abc", 2)}
return {struct.unpack("b", "abc", 0)}
return {struct.unpack("b", "abc", 4)}
return {struct.unpack("b", "abc", -1)}
return tostring(struct.unpack("f", struct.pack("f", 0.1)))
return tostring(struct.unpack(">d", struct.pack(">d", 0.1)))
return {struct.unpack("!4 b i", struct.pack("!4 b i", 1, 2))}
return struct.size("bhilLTfd")
return struct.size("!8 b d")
return struct.size("s")
return struct.size("c0")
return struct.size("c10")
return struct.size("?")
return struct.size("")
return bit.tobit(2^31)
return bit.tobit(2^32 + 5)
return bit.tobit(-1.5)
return bit.tobit(2.5)
return bit.bnot(0)
return bit.band(255, 15, 6)
return bit.bor(1, 2, 4)
return bit.bxor(255, 15)
return bit.lshift(1, 31)
return bit.lshift(1, 33)
return bit.rshift(-1, 1)
return bit.arshift(-8, 1)
return bit.rol(0x12345678, 8)
return bit.ror(0x12345678, 8)
return bit.bswap(0x12345678)
return bit.tohex(255)
return bit.tohex(255, 4)
return bit.tohex(255, -4)
return bit.tohex(-1, 20)
return bit.tohex(255, 0)
return bit.band()
return bit.band("x")
return bit.band("5", 4)
return bit.band({})
return 1 +
return (1
return {1
return [[abc
return "abc
return 'a
return "\400"
return "\65\066\7"
return "a\
return 1 1
x
x.y
x = 
local
local 1
local function
local x =
if
if x
if x then
if x then else
if x then elseif
while true do
while true
for
for i
for i =
for i = 1
for i = 1,
for i = 1, 2
for i in
for i, in x do end
repeat
repeat until
function
function f
function f(
function f(a,
function f(a,) end
function f(..., a) end
function f(1) end
function f.1() end
function f:a.b() end
end
do end end
break
return return
return 1; return 2
do return 1 end return 2
return 1 x = 2
f()()
f().x
f() = 1
(a) = 1
a, b() = 1
a.b:c = 1
a.b:c
x = }
x = {a=}
x = {[1}
x = {[1]}
x = {,}
return {1,2,;}
return #{1,2;3}
@
$
~
x ~ y
x != y
x = 3..2
x = 3 .. 2 return x
return 3...2
x = 0x
x = 0xg
x = 1e
x = 1.2.3
x = 12abc
goto x
a = [=[ x ]]
return [=[ x ]] ]=]
return [[ [[ ]]
return [==x
--[[ unfinished
--[==[ x ]==] return 5
-- comment
return 5 -- comment
return "a" "b"
("x"):len()
local x = function
local x = function() return end return 1
return function( end
and
not
return not
return -
return a.
return a:
return a:b
return ...
local function f() return ... end
return nil.x
return "x".y
return {}.x
return 2^3^2
return -2^2
return not nil == true
return 1 .. 2 == "12"
return 1 + 2 * 3 - 4 / 2
return "a" .. "b" == "ab" and 1 or 2
return nil and 1 or 2
return false or nil
return 1 and nil
return (2 < 3) == true
local a <const> = 1
return 5 // 2
return 5 & 2
return ~5
return {8^(1/3), 27^(1/3), math.ceil(100^1.5), math.ceil(9^1.5), math.ceil(81^0.25), math.pow(8, 1/3), 10^33 == 1e33, math.exp(709.7) < math.huge}
return {math.floor(math.log10(1e15)), math.log10(0.1) == -1, math.log10(0.0001) == -4}
return {tostring(math.acos(1 - 1e-12)), tostring(math.asin(1 - 1e-9)), tostring(math.tan(math.pi / 2)), tostring(math.sinh(710))}
local own = cjson.new() own.encode_number_precision(3) return {cjson.encode(3.14159), own.encode(3.14159), own.new().encode(3.14159)}
local own = cjson.new() own.decode_max_depth(1) own.x = 1 return {own.x, cjson.decode("[[1]]"), pcall(own.decode, "[[1]]")}
cjson.encode_number_precision(3) return cjson.new().encode(3.14159)
--[[ a[[1]] return [[x [[y]]
local mt = {__eq = function(l, r) return l.n == 1 end} local a, b = setmetatable({n = 1}, mt), setmetatable({n = 2}, mt) local function touch() a = a end return {a == b, b == a}
return select("#", xpcall(error, function() end))
local r = {} for spec in ("%#05x %#7.3X %#.0o %#5o %+.0d %+05d %-05d %05.3d %#x"):gmatch("%S+") do for _, n in ipairs{0, 255, -7} do r[#r + 1] = spec:format(n) end end return r
return {("%-4c|"):format(0), ("%4c|"):format(0), ("%-4c|"):format(65)}
return {type(tonumber("ffffffffffffffffffz", 16)), type(tonumber("8", 8)), tonumber("Z", 36), tonumber("12 \0x"), type(tonumber("\0 1"))}
return {select("#", load(function() error("x") end)), type(load(function() error("x") end))}
return {pcall(load, function() return {} end)}
return {pcall(loadstring("local t\nt.x =\n1"))}
return {pcall(loadstring("x =\n1\n+\n2"))}
return {pcall(loadstring("local t = {} t.a.b,\nt.c = 1,\n2"))}
return {pcall(loadstring("local a\nfor i = 1,\na\ndo\nend"))}
local r = {} for level = 1, 5 do r[level] = select(2, pcall(loadstring("local level = ...\nlocal function f() error('x', level) end\nlocal function g() return f() end\nlocal function h() return g() end\nh()"), level)) end return r
