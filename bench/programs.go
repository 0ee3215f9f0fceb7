package main

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

const redisHint = "install redis-server from conda-forge or Debian, and use PATH or -redis DIR"

var installHints = map[string]string{
	"redis-server": redisHint, "redis-cli": redisHint, "redis-benchmark": redisHint,
	"valkey-server": "install valkey-server from conda-forge, and use PATH or -valkey DIR",
	"nutcracker":    "run apt-get install nutcracker, and add /usr/sbin to PATH",
	"memcached":     "run apt-get install memcached",
}

// absolute returns the parser of a flag that is a path.
func absolute(path *string) func(string) error {
	return func(s string) (err error) {
		*path, err = filepath.Abs(s)
		return err
	}
}

func (l *launcher) addProgramFlags(fs *flag.FlagSet) {
	fs.Func("redis", "`directory` of redis-server, redis-cli and redis-benchmark (default: search PATH)", absolute(&l.redisDir))
	fs.Func("valkey", "`directory` of valkey-server (default: search PATH)", absolute(&l.valkeyDir))
}

// path applies -redis and -valkey to a program's name.
func (l launcher) path(program string) string {
	switch {
	case strings.HasPrefix(program, "redis-"):
		return filepath.Join(l.redisDir, program)
	case program == subjectValkey:
		return filepath.Join(l.valkeyDir, program)
	}
	return program
}

// requireProgram returns errMissing, with advice, if program cannot be found.
func (l launcher) requireProgram(program string) error {
	if _, err := exec.LookPath(l.path(program)); err != nil {
		return fmt.Errorf("%s is %w; %s", l.path(program), errMissing, installHints[program])
	}
	return nil
}

func (l launcher) moduleFlags() []string {
	if l.module == "" {
		return nil
	}
	return []string{"--loadmodule", l.module}
}
