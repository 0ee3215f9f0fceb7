package engine

import "github.com/ringcache/ringcache/server/script/lua"

// Argument is what the source of a script says of an argument of a command.
type Argument = lua.Argument

// Calls returns the commands that a script may call. It returns false if its source does not tell.
func Calls(source string) (calls [][]Argument, ok bool) {
	_, body, err := readHeader(source)
	if err != nil {
		return nil, false
	}
	return lua.Calls(body)
}
