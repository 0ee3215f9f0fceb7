package engine

import "github.com/ringcache/ringcache/server/script/lua"

// Argument is a command argument, as far as static analysis of a script determines it.
type Argument = lua.Argument

// Calls returns the commands that a script may call, or false if static analysis cannot determine them.
func Calls(source string) (calls [][]Argument, ok bool) {
	_, body, err := readHeader(source)
	if err != nil {
		return nil, false
	}
	return lua.Calls(body)
}
